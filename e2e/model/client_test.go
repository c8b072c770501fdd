package model

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// The test has its own client because an SDK validates requests and hides retries.

type object = map[string]any

type request struct {
	operation string
	body      object
}

// request names the table in a body.
func (t *table) request(operation string, body object) request {
	body["TableName"] = t.name
	return request{operation, body}
}

// response has the members that the test reads, of all operations.
type response struct {
	Item, Attributes, LastEvaluatedKey rawItem
	Items                              []rawItem
	Count                              int
	SearchResults                      []searchResult
	Responses                          jsontext.Value
	UnprocessedItems, UnprocessedKeys  object

	Table                 description
	TimeToLiveDescription struct{ TimeToLiveStatus string }
	Tags                  []tag
	Policy                string

	BackupDetails     backupDetails
	BackupDescription struct{ BackupDetails backupDetails }

	BulkOperationDescription  bulkOperation
	BulkOperationsSummaryList []bulkOperation

	StreamDescription struct {
		Shards []struct {
			ID string `json:"ShardId"`
		}
	}
	ShardIterator, NextShardIterator string
	Records                          []struct {
		Change change `json:"dynamodb"`
	}
}

type description struct {
	TableStatus, TableArn, LatestStreamArn string
	StreamSpecification                    struct{ StreamViewType string }
	GlobalSecondaryIndexes, VectorIndexes  []struct{ IndexName, IndexStatus string }
	Replicas                               []struct{ RegionName, ReplicaStatus string }
}

type backupDetails struct{ BackupArn, BackupStatus string }

type tag struct{ Key, Value string }

type change struct{ Keys, OldImage, NewImage rawItem }

// apiError is an error response.
type apiError struct {
	status int
	body   string
}

func (e *apiError) Error() string { return fmt.Sprintf("HTTP %d: %.500s", e.status, e.body) }

// hasCode reports whether err is a 400 with one of the codes as its type, as a
// cancellation reason, or as the error of a statement.
func hasCode(err error, codes ...string) bool {
	e, ok := errors.AsType[*apiError](err)
	for _, code := range codes {
		if ok && e.status == http.StatusBadRequest && strings.Contains(e.body, code+`"`) {
			return true
		}
	}
	return false
}

// status is the HTTP status of an error, or 500 if there was no response.
func status(err error) int {
	if e, ok := errors.AsType[*apiError](err); ok {
		return e.status
	}
	return http.StatusInternalServerError
}

// send retries throttling and transaction conflicts, which change nothing. It retries
// server errors only during a fault, so requests sent then must be idempotent.
func (d *deployment) send(n *local.Node, req request) (res response, err error) {
	body, err := json.Marshal(req.body, json.Deterministic(true))
	if err != nil {
		return res, err
	}
	err = d.poll(func(ctx context.Context) error {
		epoch := d.faultEpoch.Load()
		res, err = d.post(ctx, n, req.operation, body)
		faulty := epoch%2 == 1 || epoch != d.faultEpoch.Load()
		if err == nil || faulty && status(err) >= 500 ||
			hasCode(err, "ThrottlingException", "TransactionConflictException", "TransactionConflict") {
			return err
		}
		return permanent{err}
	})
	if err != nil {
		err = fmt.Errorf("%s of %d bytes at %s: %w", req.operation, len(body), n.Name(), err)
		if status(err) >= 500 {
			d.abort(err)
		}
	}
	return res, err
}

func (d *deployment) post(ctx context.Context, n *local.Node, operation string, body []byte) (res response, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, n.Endpoint(), bytes.NewReader(body))
	if err != nil {
		return res, err
	}
	service := "DynamoDB"
	if operation == "DescribeStream" || operation == "GetShardIterator" || operation == "GetRecords" {
		service = "DynamoDBStreams"
	}
	now := time.Now().UTC().Format("20060102T150405Z")
	req.Header.Set("X-Amz-Target", service+"_20120810."+operation)
	req.Header.Set("Content-Type", "application/x-amz-json-1.0")
	req.Header.Set("X-Amz-Date", now)
	req.Header.Set("Authorization", fmt.Sprintf(
		"AWS4-HMAC-SHA256 Credential=model/%s/%s/dynamodb/aws4_request, SignedHeaders=host, Signature=%064d", now[:8], n.Region, 0))
	if len(body) > 256<<10 {
		// A node may reject a large request unread. Sending it would race with that response.
		req.Header.Set("Expect", "100-continue")
	}
	answer, err := d.client.Do(req)
	if err != nil {
		return res, err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	switch {
	case err != nil:
		return res, err
	case answer.StatusCode != http.StatusOK:
		return res, &apiError{answer.StatusCode, string(text)}
	case operation == "BatchExecuteStatement" && bytes.Contains(text, []byte(`"Error":`)):
		// This operation reports the errors of its statements with status 200.
		return res, &apiError{http.StatusBadRequest, string(text)}
	case len(text) == 0:
		return res, nil
	}
	err = json.Unmarshal(text, &res)
	return res, err
}

// node draws a node of the table's home region.
func (r *run) node() *local.Node {
	for {
		if n := pick(r, r.table.home().Nodes...); n != r.down {
			return n
		}
	}
}

// ok sends a legal request.
func (r *run) ok(req request) response { return r.okAt(r.node(), req) }

func (r *run) okAt(n *local.Node, req request) response {
	for {
		res, err := r.send(n, req)
		r.must("legal request", err)
		if len(res.UnprocessedItems) == 0 {
			return res
		}
		req.body = object{"RequestItems": res.UnprocessedItems}
	}
}

// rejected sends an illegal request.
func (r *run) rejected(req request) { r.rejectedAt(r.node(), req) }

func (r *run) rejectedAt(n *local.Node, req request) {
	r.failsAt(n, req, "ValidationException", "ValidationError", "SerializationException")
}

func (r *run) failsAt(n *local.Node, req request, codes ...string) {
	_, err := r.send(n, req)
	if err == nil {
		err = fmt.Errorf("%s succeeded at %s", req.operation, n.Name())
	}
	if !hasCode(err, codes...) && status(err) != http.StatusRequestEntityTooLarge {
		r.must("want "+codes[0], err)
	}
}

// expect sends a request that may be legal or not, and returns legal.
func (r *run) expect(legal bool, req request) bool {
	if legal {
		r.ok(req)
	} else {
		r.rejected(req)
	}
	return legal
}
