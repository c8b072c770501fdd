// Package access authorizes requests against IAM policies.
//
// Each API declares the permissions that a request requires, as Needs. The package checks them against the caller's
// policies before the operation starts. It supplies the condition keys of the caller and the connection, and
// DynamoDB's message for a denial. With authentication disabled, it costs one pointer check.
//
// The region that receives a request decides all of it. For effects in another region it evaluates the caller's
// identity policies with that region's ARN and aws:RequestedRegion. Resource policies are not replicated, and apply
// only to requests sent to their own region. A replica's tags are unknown elsewhere, so a condition on them is
// resolved against the caller.
package access

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage"
)

// Need is one permission that a request requires.
type Need struct {
	// Action is the IAM action without its prefix, such as PutItem.
	Action string
	// Resource is the resource part of the ARN, such as table/orders. It belongs to the request's account, unless the
	// table's name is qualified.
	Resource string
	// Service is the prefix of the action, and the service in the resource's ARN. Empty means
	// dynamodb. For any other, only identity-based policies count.
	Service string
	// ARN, if set, replaces Resource. It is a whole ARN, or "*" for an action without resources.
	ARN string
	// Region is the resource's region. Empty means this one.
	Region string
	// Objects, if set, replaces Resource, and makes Action one of S3.
	Objects *Objects
	// Related marks the resource that the audit log names besides the first.
	Related bool
	// DenyOnly needs no Allow: only an explicit Deny refuses it.
	DenyOnly bool
	// TagDenyOnly is DenyOnly for just the statements that refer to resource or request tags.
	TagDenyOnly bool
	// Table, if set, is the record that supplies the resource's policy and tags, in place of a lookup.
	Table *catalog.Table
	// Proposed is evaluated in place of the resource's current policy, to find out whether
	// attaching it would lock the caller out.
	Proposed *policy.Document
	// Policy is the text of a resource policy that applies besides the resource's current one,
	// such as the policy that a deleted table had. It can deny, but not allow.
	Policy string
	// AllItems is policy.Request.AllItems.
	AllItems bool
	// Input, if set in a request's first need, is the parsed request. The operation gets it as
	// awsjson.Request.Input, and need not parse it again.
	Input any
	// OnlyIf, if set, limits the need to the responses for which it is true. The operation runs
	// before it can be refused, so it must be a read.
	OnlyIf func(response []byte) bool
	// Hint is appended to the message of a denial.
	Hint string
	// Values returns the request's values for a DynamoDB condition key, given in lower case. nil means that it has
	// none.
	Values func(key string) ([]string, error)
	// SetTags and RemoveTags are the request's changes of tags, for aws:RequestTag and aws:TagKeys.
	SetTags    map[string]string
	RemoveTags []string
	// ResourceTags supplies aws:ResourceTag. nil means the current tags of a table, an index or a
	// stream, and none for any other resource.
	ResourceTags TagSource

	// member is the resource's account, once the need is resolved.
	member string
}

func (n *Need) service() string { return cmp.Or(n.Service, awsjson.DynamoDB.Name) }

// bindsUnlimited reports whether a resource policy can deny the need to an unlimited caller. Such a caller may always
// manage resource policies, so that it can undo a lockout.
func (n *Need) bindsUnlimited() bool {
	switch n.Action {
	case "GetResourcePolicy", "PutResourcePolicy", "DeleteResourcePolicy":
		return false
	}
	return n.Objects == nil && n.service() == awsjson.DynamoDB.Name
}

// Needs maps each X-Amz-Target to a function that returns a request's needs. If a body cannot be parsed, either
// that function or the operation must reject it. Both get the same body.
type Needs map[string]func(body []byte) ([]Need, error)

// Decoded returns an entry of Needs that works on the decoded request.
func Decoded[In any](needs func(*In) ([]Need, error)) func(body []byte) ([]Need, error) {
	return func(body []byte) ([]Need, error) {
		in := new(In)
		if err := awsjson.Unmarshal(body, in); err != nil {
			return nil, err
		}
		return needs(in)
	}
}

// Guard authorizes the operations of a region. It is safe for concurrent use.
type Guard struct {
	Region, Account string
	// AccountAliases are other IDs that resource policies may use for Account.
	AccountAliases []string
	// Accounts may be nil. AnyAccount takes the ID of one that does not exist for the request's own.
	Accounts   validate.Accounts
	AnyAccount bool
	// Needs are those of the management account, and OfMembers has the operations that others can call.
	Needs     Needs
	OfMembers map[string]MemberOperation
	// TableChecks has the targets of the operations that are declared WithTableCheck.
	TableChecks map[string]bool
	// Tables have policies and tags. nil means that none has a policy, and that tags are unknown.
	Tables Tables
	// PastTables returns the deleted tables whose streams are still readable. nil means none.
	PastTables func() map[string]*catalog.Table
	// Now is the region's time.
	Now func() time.Time
	// Unparsed, if set, is called for a request that does not reach its operation because it is invalid.
	Unparsed func(ctx context.Context, r *awsjson.Request, err error)

	parsed parsed
}

// Operations wraps each operation of targets with an authorization check. An operation without an entry in Needs is
// an error, because it could not be authorized.
func (g *Guard) Operations(targets awsjson.Targets) (awsjson.Targets, error) {
	guarded := awsjson.Targets{}
	for target, operation := range targets {
		own := g.Needs[target]
		if own == nil {
			return nil, fmt.Errorf("access: no permissions are defined for %s", target)
		}
		checksTables, across := g.TableChecks[target], g.OfMembers[target].across
		guarded[target] = func(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
			if across && g.Accounts != nil && g.Accounts.HasMembers() {
				g.selectAccount(r)
			}
			of := own
			if r.Account != "" {
				of = g.permissionsOf(r)
			}
			switch {
			case of == nil:
				return dst, onlyForManagement(r)
			case r.Caller == nil:
				return operation(ctx, r, dst)
			case r.Caller.Unlimited && checksTables:
				return g.runWithTableCheck(ctx, r, dst, operation, of)
			}
			needs, err := of(r.Body)
			if err != nil {
				return dst, g.stop(ctx, r, err)
			}
			return g.run(ctx, r, dst, operation, needs)
		}
	}
	return guarded, nil
}

// run runs an operation if its caller has all the required permissions.
func (g *Guard) run(ctx context.Context, r *awsjson.Request, dst []byte, operation awsjson.Operation, needs []Need) ([]byte, error) {
	pending, err := g.decideAll(r, needs)
	if err != nil {
		return dst, g.stop(ctx, r, err)
	}
	if len(needs) > 0 {
		r.Input = needs[0].Input
	}
	out, err := operation(context.WithValue(ctx, callKey{}, call{g, r}), r, dst)
	return pending.apply(dst, out, err)
}

// stop returns the error that keeps a request from its operation.
func (g *Guard) stop(ctx context.Context, r *awsjson.Request, err error) error {
	if name := awsjson.ExceptionOf(err).Name; g.Unparsed != nil && (name == "ValidationException" || name == "SerializationException") {
		g.Unparsed(ctx, r, err)
	}
	return err
}

// pendingDenial is that of a need with OnlyIf, if there is one.
type pendingDenial struct {
	onlyIf func(response []byte) bool
	err    error
}

// apply returns the result of an operation that has appended its response to dst, or else the denial.
func (p pendingDenial) apply(dst, out []byte, err error) ([]byte, error) {
	if err == nil && p.onlyIf != nil && p.onlyIf(out[len(dst):]) {
		return dst, p.err
	}
	return out, err
}

func (g *Guard) decideAll(r *awsjson.Request, needs []Need) (pending pendingDenial, _ error) {
	for i := range needs {
		switch err := g.decide(r, &needs[i]); {
		case err == nil:
		case needs[i].OnlyIf != nil && pending.onlyIf == nil:
			pending = pendingDenial{needs[i].OnlyIf, err}
		default:
			return pending, err
		}
	}
	return pending, nil
}

// decide denies a need if the caller's or the resource's policies deny it, or if neither allows it. Across accounts,
// both have to allow it.
func (g *Guard) decide(r *awsjson.Request, n *Need) error {
	n = g.resolve(r, n)
	foreign := n.member != r.Caller.Member
	switch {
	case r.Caller.Unlimited && !foreign && !n.bindsUnlimited():
		return nil
	case n.Objects != nil:
		return g.decideObjects(r, n)
	case foreign && g.Accounts != nil && !g.exists(n.member):
		return validate.AccessDenied()
	}
	e := g.evaluate(r, n, n.service()+":"+n.Action, g.arn(n))
	e.Foreign = foreign
	return e.permits((*evaluation).decide)
}

func (e *evaluation) decide() error {
	g, r, n, request := e.call.guard, e.call.request, e.need, &e.Request
	resource, resourceErr := g.decideByResource(n, request)
	// Any other answer, or the caller's own conditions, could tell something of another account's table.
	if request.Foreign && !request.DenyOnly && resource != policy.Allowed && storage.KindOf(resourceErr) != storage.Unavailable {
		return refuse(r, request, " because no resource-based policy allows the "+request.Action+" action")
	}
	if request.Foreign && resourceErr != nil {
		return resourceErr
	}
	caller, err := policy.Decide(r.Caller.Policies, request)
	if err := cmp.Or(err, resourceErr); err != nil {
		return err
	}
	var why string
	switch {
	case caller == policy.Denied:
		why = policy.ExplainDenial(request)
	case resource == policy.Denied:
		why = " with an explicit deny in a resource-based policy"
	case request.DenyOnly || r.Caller.Unlimited || caller == policy.Allowed || resource == policy.Allowed && !request.Foreign:
		return nil
	default:
		why = " because no identity-based policy allows the " + request.Action + " action"
	}
	if n.Proposed != nil {
		r.Resource = request.Resource
		return awsjson.NewException("AccessDeniedException", "The new resource policy will not allow you to update the resource policy in the future.")
	}
	return refuse(r, request, why+n.Hint+e.tagHint())
}

// refuse returns the AccessDeniedException for a request, with AWS's message.
func refuse(r *awsjson.Request, request *policy.Request, why string) error {
	r.Resource = request.Resource
	return awsjson.NewException("AccessDeniedException", "User: %s is not authorized to perform: %s on resource: %s%s", r.Caller.ARN, request.Action, request.Resource, why)
}

// Resource returns the ARN of a request's resource, or of the first if there are several. It is empty if the
// request cannot be parsed.
func (g *Guard) Resource(r *awsjson.Request) string {
	needs := g.needsOf(r)
	if len(needs) == 0 {
		return ""
	}
	return g.arn(g.resolve(r, &needs[0]))
}

// RelatedResource is the ARN of a request's need that is marked as Related, or empty.
func (g *Guard) RelatedResource(r *awsjson.Request) string {
	for _, n := range g.needsOf(r) {
		switch {
		case n.Related && n.Objects != nil:
			return arn.S3Prefix + n.Objects.Bucket + "/" + n.Objects.Prefix + "*"
		case n.Related:
			return g.arn(g.resolve(r, &n))
		}
	}
	return ""
}

// needsOf returns nil if the request cannot be read.
func (g *Guard) needsOf(r *awsjson.Request) []Need {
	of := g.permissionsOf(r)
	if of == nil {
		return nil
	}
	needs, err := of(r.Body)
	if err != nil {
		return nil
	}
	return needs
}

// arn returns the ARN of a resolved need's resource. The ARN of a global table has no region.
func (g *Guard) arn(n *Need) string {
	if n.ARN != "" {
		return n.ARN
	}
	region, resource := cmp.Or(n.Region, g.Region), n.Resource
	if strings.HasPrefix(resource, "global-table/") {
		region = ""
	}
	if n.member != "" {
		resource = strings.Replace(resource, "table/"+n.member+":", "table/", 1)
	}
	return arn.Format(n.service(), region, cmp.Or(n.member, g.Account), resource)
}

// values returns the values of a condition key, except for the keys of resource and request tags.
func (g *Guard) values(r *awsjson.Request, n *Need, key string) ([]string, error) {
	if tag, ok := strings.CutPrefix(key, "aws:principaltag/"); ok {
		value, ok := r.Caller.Tags[tag]
		return known(value, ok)
	}
	switch key {
	case "aws:username":
		return known(r.Caller.User, r.Caller.User != "")
	case "aws:principalarn":
		return known(cmp.Or(r.Caller.Role, r.Caller.ARN), true)
	case "aws:principalaccount":
		return known(cmp.Or(r.Caller.Member, g.Account), true)
	case "aws:requestedregion":
		return known(cmp.Or(n.Region, g.Region), true)
	case "aws:sourceip":
		source := r.Source()
		return known(source, source != "")
	case "aws:useragent":
		return header(r, "User-Agent")
	case "aws:referer":
		return header(r, "Referer")
	case "aws:securetransport":
		return known(strconv.FormatBool(r.Secure), true)
	case "aws:currenttime":
		return known(g.Now().UTC().Format(time.RFC3339), true)
	case "aws:epochtime":
		return known(strconv.FormatInt(g.Now().Unix(), 10), true)
	case "dynamodb:enclosingoperation":
		return known(r.Operation, r.Operation != n.Action && awsjson.ServiceOf(r.Target) == awsjson.DynamoDB)
	case "application-autoscaling:service-namespace":
		return known(awsjson.DynamoDB.Name, n.Service == awsjson.AutoScaling.Name)
	}
	if n.Values == nil {
		return nil, nil
	}
	return n.Values(key)
}

func header(r *awsjson.Request, name string) ([]string, error) {
	if r.HTTP == nil {
		return nil, policy.ErrUnknownValue
	}
	return r.HTTP.Header.Values(name), nil
}

func known(value string, ok bool) ([]string, error) {
	if !ok {
		return nil, nil
	}
	return []string{value}, nil
}
