package trigger

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/destination/trigger/function"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Triggers is implemented by Service.
type Triggers interface {
	Create(ctx context.Context, req CreateRequest) (Mapping, error)
	Get(ctx context.Context, uuid string) (Mapping, error)
	List(ctx context.Context, req ListRequest) (page []Mapping, next string, err error)
	Update(ctx context.Context, uuid string, change Change) (Mapping, error)
	Delete(ctx context.Context, uuid string) (Mapping, error)
	Status(ctx context.Context, uuid string) (Status, error)
}

// APIOptions configure an API. All fields are required.
type APIOptions struct {
	// Region and Account are those of ARNs.
	Region, Account string
	// AccountAliases are other IDs that requests may use for Account.
	AccountAliases []string
	Triggers       Triggers
	// Lookup returns a table from the node's catalog, and Refresh brings that catalog up to date.
	Lookup  func(table string) (*catalog.Table, error)
	Refresh func(ctx context.Context) error
}

// API serves the operations. It is safe for concurrent use.
type API struct {
	o APIOptions
	// member is the account that has the mappings, or empty for the management account.
	member string
	// operator says that an operator is acting on a member's mapping.
	operator bool
}

// NewAPI returns an API.
func NewAPI(o APIOptions) *API { return &API{o: o} }

// in returns the API of an account. member is empty for the management account.
func (a *API) in(member string) *API {
	if member == "" {
		return a
	}
	own := &API{o: a.o, member: member}
	own.o.Account, own.o.AccountAliases = member, nil
	return own
}

// Operations returns the operations with their permissions. These depend on the stored mapping.
func (a *API) Operations() access.Operations {
	return access.PerAccount(func(member string) access.Operations { return a.in(member).operations() })
}

func (a *API) operations() access.Operations {
	return access.Operations{
		access.Deferred(awsjson.LambdaPrefix+"CreateEventSourceMapping", operation(a.createMapping)),
		access.Deferred(awsjson.LambdaPrefix+"GetEventSourceMapping", operation(a.getMapping)),
		access.Deferred(awsjson.LambdaPrefix+"ListEventSourceMappings", operation(a.listMappings)),
		access.Deferred(awsjson.LambdaPrefix+"UpdateEventSourceMapping", operation(a.updateMapping)),
		access.Deferred(awsjson.LambdaPrefix+"DeleteEventSourceMapping", operation(a.deleteMapping)),
		access.Deferred(awsjson.LambdaPrefix+"ListTags", operation(a.listTags)),
		access.Deferred(awsjson.LambdaPrefix+"TagResource", operation(a.tagResource)),
		access.Deferred(awsjson.LambdaPrefix+"UntagResource", operation(a.untagResource)),
	}
}

// operation decodes a request and encodes its response, which is empty if call returns nil.
func operation[In, Out any](call func(context.Context, *awsjson.Request, *In) (*Out, error)) awsjson.Operation {
	return func(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
		in := new(In)
		if err := decodeRequest(r.Body, in); err != nil {
			return dst, err
		}
		out, err := call(ctx, r, in)
		if err != nil || out == nil {
			return dst, exceptionOf(err)
		}
		return awsjson.AppendShape(dst, out), nil
	}
}

func invalidf(format string, args ...any) error {
	return awsjson.NewException("InvalidParameterValueException", format, args...)
}

// exceptionOf gives the errors of package trigger their names in Lambda.
func exceptionOf(err error) error {
	switch {
	case errors.Is(err, ErrInvalid), errors.Is(err, ErrLimit):
		return invalidf("%v", err)
	case errors.Is(err, ErrNotFound):
		return awsjson.NewException("ResourceNotFoundException", "%v", err)
	case errors.Is(err, ErrExists):
		return awsjson.NewException("ResourceConflictException", "%v", err)
	case errors.Is(err, ErrInUse):
		return awsjson.NewException("ResourceInUseException", "%v", err)
	}
	return err
}

func (a *API) mappingARN(uuid string) string {
	return arn.Format("lambda", a.o.Region, a.o.Account, "event-source-mapping:"+uuid)
}

// functionARN returns the only ARN of a function. Functions are invoked by name, so an ARN of another
// region or account would be a second name that policies do not cover.
func (a *API) functionARN(nameOrARN string) (string, error) {
	name, err := function.ParseName(nameOrARN)
	if err != nil {
		return "", awsjson.Validationf("FunctionName: %v", err)
	}
	if name.Region != "" && name.Region != a.o.Region || name.Account != "" && name.Account != a.o.Account && !slices.Contains(a.o.AccountAliases, name.Account) {
		return "", invalidf("The function's ARN must be in region %s and account %s. Use its name, %s, instead", a.o.Region, a.o.Account, name)
	}
	return name.ARN(a.o.Region, a.o.Account), nil
}

// streamName identifies a stream of this region, with the catalog's name of its table.
type streamName struct{ table, label string }

func (a *API) streamPrefix() string { return arn.Table(a.o.Region, a.o.Account, "") }

func (a *API) resolveAlias(text string) string {
	return arn.ResolveAlias(text, a.o.Account, a.o.AccountAliases)
}

func (a *API) parseStream(arn string) (streamName, error) {
	rest, ours := strings.CutPrefix(arn, a.streamPrefix())
	table, label, _ := strings.Cut(rest, "/stream/")
	if !ours || !validate.IsName(table) || label == "" {
		return streamName{}, invalidf("EventSourceArn must be a DynamoDB stream of this region: %sTABLE/stream/LABEL", a.streamPrefix())
	}
	return streamName{schema.QualifiedName(a.member, table), label}, nil
}
