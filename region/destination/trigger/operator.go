package trigger

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/dynamodb/streams"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const (
	operatorTimeout = 20 * time.Second
	maxOperatorBody = 64 << 10
)

// OperatorCreate is the body of POST /triggers. It names a table in place of EventSourceArn.
type OperatorCreate struct {
	Parameters
	Table, StartingPosition string
}

// Description is a mapping as the operations port returns it.
type Description struct {
	Table string
	*Configuration
	LocalWritesOnly bool `json:",omitempty"`
	// Status is only in the response for one mapping. StatusError says why it is missing there.
	Status      *Progress `json:",omitempty"`
	StatusError string    `json:",omitempty"`
}

// Progress is the backlog and the last error of a mapping. The fields are those of Status.
type Progress struct {
	Shards                        int
	LagSeconds                    float64
	BacklogRecords                uint64
	BacklogBytes                  int64
	LostRecords, DiscardedRecords uint64
	LastError                     string    `json:",omitempty"`
	LastErrorTime                 time.Time `json:",omitzero"`
}

// Routes returns the routes of the operations port, for "roundtable trigger". A signed caller needs
// the route's action in place of Lambda's, and the same permissions for delivery as in the API.
func (a *API) Routes() []opsguard.Route {
	cluster := func(*http.Request) string { return arn.Format(opsguard.Service, a.o.Region, a.o.Account, "cluster") }
	declare := func(pattern, action string, serve opsguard.Func) opsguard.Route {
		return opsguard.Route{Pattern: pattern, Class: opsguard.Operator, Action: action, Resource: cluster, Handler: serveJSON(serve)}
	}
	return []opsguard.Route{
		declare("POST /triggers", "CreateTrigger", a.operatorCreate),
		declare("GET /triggers", "ListTriggers", a.operatorList),
		declare("GET /triggers/{id}", "DescribeTrigger", a.operatorDescribe),
		declare("POST /triggers/{id}/update", "UpdateTrigger", a.operatorUpdate),
		declare("POST /triggers/{id}/delete", "DeleteTrigger", a.operatorDelete),
	}
}

func serveJSON(serve opsguard.Func) http.HandlerFunc {
	return opsguard.JSON(operatorTimeout, http.StatusBadRequest, func(ctx context.Context, r *http.Request) (any, error) {
		out, err := serve(ctx, r)
		if err == nil {
			return out, nil
		}
		switch x := awsjson.ExceptionOf(exceptionOf(err)); {
		case x.Status >= http.StatusInternalServerError:
			return nil, err
		case x.Name == "AccessDeniedException":
			return nil, opsguard.WithStatus(http.StatusForbidden, errors.New(x.Message))
		default:
			return nil, storage.Validationf("%s", x.Message)
		}
	})
}

func readBody(r *http.Request, in any) error {
	body, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, maxOperatorBody))
	if err != nil {
		return invalidf("read the request: %v", err)
	}
	err = decodeRequest(body, in)
	if x, ok := errors.AsType[*awsjson.Exception](err); ok && x.Message == "" {
		return invalidf("the request is not a JSON object")
	}
	return err
}

func (a *API) describe(m Mapping) Description {
	table, _ := m.source()
	return Description{Table: table, Configuration: a.in(m.Member).configuration(m), LocalWritesOnly: m.LocalWritesOnly()}
}

// asOperator returns the API with which an operator changes an account's mappings.
func (a *API) asOperator(member string) *API {
	own := *a.in(member)
	own.operator = member != ""
	return &own
}

// openStream returns the ARN of the stream to which a table writes.
func (a *API) openStream(ctx context.Context, table string) (string, error) {
	if err := a.o.Refresh(ctx); err != nil {
		return "", err
	}
	t, err := a.o.Lookup(table)
	if storage.KindOf(err) == storage.ResourceNotFound {
		return "", invalidf("table %.255q does not exist", table)
	} else if err != nil {
		return "", err
	}
	s, _ := t.VisibleStream()
	if s == nil || s.ClosedMillis != 0 {
		return "", invalidf("table %s has no stream. Enable one with: aws dynamodb update-table --table-name %s "+
			"--stream-specification StreamEnabled=true,StreamViewType=NEW_AND_OLD_IMAGES", t.Name, t.ShortName())
	}
	return streams.ARN(a.o.Region, a.o.Account, t.Name, s), nil
}

func (a *API) operatorCreate(ctx context.Context, r *http.Request) (any, error) {
	var in OperatorCreate
	if err := readBody(r, &in); err != nil {
		return nil, err
	}
	stream, err := a.openStream(ctx, in.Table)
	if err != nil {
		return nil, err
	}
	member, _ := schema.SplitName(in.Table)
	own := a.asOperator(member)
	req, err := own.createRequest(&CreateInput{Parameters: in.Parameters, EventSourceArn: stream, StartingPosition: in.StartingPosition})
	if err != nil {
		return nil, err
	}
	m, err := own.create(ctx, req)
	return a.describe(m), err
}

func (a *API) operatorList(ctx context.Context, _ *http.Request) (any, error) {
	mappings, _, err := a.o.Triggers.List(ctx, ListRequest{})
	list := make([]Description, len(mappings))
	for i, m := range mappings {
		list[i] = a.describe(m)
	}
	return list, err
}

func (a *API) operatorDescribe(ctx context.Context, r *http.Request) (any, error) {
	m, err := a.o.Triggers.Get(ctx, r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	d := a.describe(m)
	if s, err := a.o.Triggers.Status(ctx, m.UUID); err != nil {
		d.StatusError = err.Error()
	} else {
		d.Status = &Progress{
			Shards: s.Shards, LagSeconds: s.Lag.Seconds(), BacklogRecords: s.BacklogRecords, BacklogBytes: s.BacklogBytes,
			LostRecords: s.LostRecords, DiscardedRecords: s.DiscardedRecords, LastError: s.LastError, LastErrorTime: s.LastErrorTime,
		}
	}
	return d, nil
}

func (a *API) operatorUpdate(ctx context.Context, r *http.Request) (any, error) {
	var in Parameters
	if err := readBody(r, &in); err != nil {
		return nil, err
	}
	m, err := a.o.Triggers.Get(ctx, r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	own := a.asOperator(m.Member)
	change, err := own.change(&in)
	if err == nil {
		m, err = own.update(ctx, m, change)
	}
	return a.describe(m), err
}

func (a *API) operatorDelete(ctx context.Context, r *http.Request) (any, error) {
	m, err := a.o.Triggers.Delete(ctx, r.PathValue("id"))
	return a.describe(m), err
}
