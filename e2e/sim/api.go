package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// poll is retry for checks that are too expensive to repeat at every glance.
func poll(ctx context.Context, limit time.Duration, check func() error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := check()
	for err != nil && loop.Sleep(ctx, 2*time.Second) {
		if next := check(); next == nil || ctx.Err() == nil {
			err = next
		}
	}
	return err
}

// dynamoDB is the prefix of DynamoDB's operations.
const dynamoDB = "DynamoDB_20120810."

// apiError is an error response.
type apiError struct {
	Type    string `json:"__type"`
	Message string
	status  int
}

func (e *apiError) Error() string { return e.Type + ": " + e.Message }

func isException(err error, name string) bool {
	e, ok := errors.AsType[*apiError](err)
	return ok && strings.HasSuffix(e.Type, name)
}

// newClient keeps connections alive, as SDKs do. They end with the process.
func (p *Process) newClient() *http.Transport {
	return &http.Transport{DialContext: func(_ context.Context, _, address string) (net.Conn, error) {
		return p.node.region.world.net.Dial(p.ctx, "127.0.0.1", address)
	}}
}

// post sends one request to the process's API port. The operation is an X-Amz-Target or a path.
func (p *Process) post(ctx context.Context, operation, body string, out any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+p.node.apiAddress(), strings.NewReader(body))
	if err != nil {
		return err
	}
	if strings.HasPrefix(operation, "/") {
		req.URL.Path, req.URL.RawQuery, _ = strings.Cut(operation, "?")
	} else {
		req.Header.Set("X-Amz-Target", operation)
	}
	req.Host = "localhost" // the simulated client runs on the node's machine, as an operator would
	req.Header.Set("Content-Type", "application/x-amz-json-1.0")
	if p.client.TLSClientConfig != nil {
		req.URL.Scheme = "https"
	}
	if err := p.node.region.sign(req, body); err != nil {
		return err
	}
	if key := p.server.LocalKey(); key != nil && strings.HasPrefix(operation, "/") {
		key.Prove(req, []byte(body))
	}
	resp, err := p.client.RoundTrip(req)
	if err != nil {
		return err
	}
	return decodeResponse(operation, resp, out)
}

// decodeResponse closes the body. A refusal is an *apiError.
func decodeResponse(operation string, resp *http.Response, out any) error {
	defer resp.Body.Close()
	if resp.StatusCode >= http.StatusMultipleChoices {
		refusal := &apiError{Type: resp.Status, status: resp.StatusCode}
		text, err := io.ReadAll(resp.Body)
		if json.Unmarshal(text, refusal) != nil {
			refusal.Message = strings.TrimSpace(string(text)) // an operator route's
		}
		return fmt.Errorf("%s: %w", operation, errors.Join(refusal, err))
	}
	if resp.ContentLength == 0 && out == nil {
		return nil
	}
	return json.NewDecoder(resp.Body).Decode(&out)
}

// at repeats a request to a region until it succeeds, and returns its last error when ctx ends.
func (w *World) at(ctx context.Context, region int, request func(context.Context, *Process) error) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var last error
	_ = w.Await(ctx, glance, func() bool {
		err := w.Regions[region].call(ctx, request)
		if last == nil || ctx.Err() == nil {
			last = err
		}
		return last == nil
	})
	return last
}

// request repeats a request at the nodes of a region until it succeeds.
func (w *World) request(ctx context.Context, region int, operation, body string, out any) error {
	return w.at(ctx, region, func(ctx context.Context, p *Process) error { return p.post(ctx, operation, body, out) })
}

// request makes one attempt at some node of the region.
func (r *Region) request(ctx context.Context, operation, body string, out any) error {
	return r.call(ctx, func(ctx context.Context, p *Process) error { return p.post(ctx, operation, body, out) })
}

// post is request without a time limit, for operator routes that have their own.
func (r *Region) post(ctx context.Context, operation, body string, out any) error {
	p := r.anyProcess()
	if p == nil {
		return fmt.Errorf("%s is down", r.Name)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	return p.post(ctx, operation, body, out)
}

// anyProcess returns a random running process, or nil.
func (r *Region) anyProcess() *Process {
	up := r.processes()
	if len(up) == 0 {
		return nil
	}
	return up[r.world.random.below(int64(len(up)))]
}

// key returns the key attributes of an item of the shared table in JSON, without the braces.
func (s *simulation) key(name string) string { return s.keyIn(s.plan.sharedTable(), name) }

func (s *simulation) keyIn(table, name string) string {
	if table == Orders && s.noSortKey {
		return fmt.Sprintf(`"id": {"S": %q}`, name)
	}
	return fmt.Sprintf(`"id": {"S": %q}, "line": {"N": "%d"}`, name, len(name))
}

// withoutSortKey is the schema step of workloads whose clients know only the partition key.
func (s *simulation) withoutSortKey(t *schema.Table) {
	if t.Name == Orders {
		s.noSortKey, t.Sort = true, nil
		t.Attributes = slices.DeleteFunc(t.Attributes, func(a schema.KeyAttribute) bool { return a.Name == "line" })
	}
}

// alter sends a request that changes a table, and waits until the table is ACTIVE again. In the
// parameters, $TABLE stands for its name and $ARN for its ARN.
func (w *World) alter(ctx context.Context, s source, operation, parameters string) error {
	t, err := w.awaitActive(ctx, s)
	if err != nil {
		return err
	}
	body := strings.NewReplacer("$TABLE", strconv.Quote(s.table), "$ARN", strconv.Quote(t.TableArn)).Replace("{" + parameters + "}")
	if err := w.request(ctx, s.region, dynamoDB+operation, body, nil); err != nil {
		return err
	}
	_, err = w.awaitActive(ctx, s)
	return err
}

type tableDescription struct {
	TableArn, TableStatus, LatestStreamArn string
	ProvisionedThroughput                  struct{ WriteCapacityUnits int }
	VectorIndexes                          []struct{ IndexStatus string }
}

// awaitActive describes a table once it is ACTIVE.
func (w *World) awaitActive(ctx context.Context, s source) (tableDescription, error) {
	var out struct{ Table tableDescription }
	err := w.at(ctx, s.region, func(ctx context.Context, p *Process) error {
		err := p.post(ctx, dynamoDB+"DescribeTable", fmt.Sprintf(`{"TableName": %q}`, s.table), &out)
		if err == nil && out.Table.TableStatus != "ACTIVE" {
			return fmt.Errorf("%v is %s", s, out.Table.TableStatus)
		}
		return err
	})
	return out.Table, err
}

func labeled(label string, err error) error {
	if err != nil {
		return fmt.Errorf("%s: %w", label, err)
	}
	return nil
}
