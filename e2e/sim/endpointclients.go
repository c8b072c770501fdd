package sim

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/region/multiregion/routing"
)

func (n *Node) endpointAddress() string { return n.host + ":8004" }

// callEndpoint makes one attempt at the global endpoint of some node of the region, and returns the region that has answered.
func (r *Region) callEndpoint(ctx context.Context, home *Region, attempt int, operation, body string, out any) (server string, err error) {
	p, began := r.anyProcess(), time.Now()
	if p == nil {
		return "", &apiError{Type: "down", Message: r.Name, status: http.StatusServiceUnavailable}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	defer p.node.mayStall(operation)()
	defer func() {
		r.world.log.add(true, fmt.Sprintf("    client of %s at %s: %s %s: %q, %v, after %v", home.Name, p.node.host, operation, body, server, err, time.Since(began)))
	}()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+p.node.endpointAddress(), strings.NewReader(body))
	if err != nil {
		return "", err
	}
	req.Host = "localhost"
	req.Header.Set("X-Amz-Target", dynamoDB+operation)
	req.Header.Set("Content-Type", "application/x-amz-json-1.0")
	req.Header.Set("Amz-Sdk-Request", fmt.Sprint("attempt=", attempt))
	key := aws.Credentials{AccessKeyID: accessKey, SecretAccessKey: secretKey}
	if err := v4.NewSigner().SignHTTP(ctx, key, req, fmt.Sprintf("%x", sha256.Sum256([]byte(body))), "dynamodb", home.Name, began); err != nil {
		return "", err
	}
	resp, err := p.client.RoundTrip(req)
	if err != nil {
		return "", err
	}
	if err = decodeResponse(operation, resp, out); p.ctx.Err() != nil {
		return "", fmt.Errorf("%s has died", p.node.host)
	}
	return resp.Header.Get(routing.RegionHeader), err
}

// probe writes through a region's global endpoint, and returns the region that has served it.
func (e *endpointRun) probe(ctx context.Context, through, home *Region) (string, error) {
	return through.callEndpoint(ctx, home, 1, "PutItem", fmt.Sprintf(`{"TableName": %q, "Item": {%s}}`, Orders, e.key("probe of "+home.Name)), nil)
}

// endpointClient signs for one region, and sends each attempt to any node of any region.
type endpointClient struct {
	*endpointRun
	home   *Region
	random *rand.Rand
	// items is one that it updates, or two that it updates in a transaction.
	items []string
	// mixed makes half the updates transactions that also name a regional table, so only the signed region may run them.
	mixed  bool
	writes increments
	// server has answered its last write, and moves counts the changes of that.
	server string
	moves  int
}

func (c *endpointClient) run(ctx context.Context) {
	for read := []int(nil); loop.Sleep(ctx, upTo(c.random, 4*c.plan.Pause)); {
		c.writes = append(c.writes, c.increment(ctx))
		name := c.items[c.random.IntN(len(c.items))]
		var out struct{ Item image }
		if _, err := c.attempt(ctx, 1, "GetItem", c.readOf(name), &out); err != nil {
			continue
		}
		list := writesIn(out.Item)
		err := c.writes.checkOnce(list)
		if !c.plan.takeover.planned() {
			err = cmp.Or(err, c.writes.checkRead(read, list))
		}
		if read = list; err != nil {
			c.unexpected(labeled(name, err))
			return
		}
	}
}

func (e *endpointRun) readOf(name string) string {
	return fmt.Sprintf(`{"TableName": %q, "Key": {%s}, "ConsistentRead": true}`, Orders, e.key(name))
}

func writesIn(i image) (list []int) {
	for _, a := range i["writes"].L {
		n, _ := strconv.Atoi(a.N)
		list = append(list, n)
	}
	return list
}

// attempt sometimes gives up while the request is still on its way, and sometimes outwaits a handover.
func (c *endpointClient) attempt(ctx context.Context, attempt int, operation, body string, out any) (string, error) {
	timeouts := []time.Duration{upTo(c.random, 6*c.plan.Network.Far), time.Second, clientTimeout, clientTimeout, 4 * clientTimeout}
	ctx, cancel := context.WithTimeout(ctx, timeouts[c.random.IntN(len(timeouts))])
	defer cancel()
	return c.Regions[c.random.IntN(len(c.Regions))].callEndpoint(ctx, c.home, attempt, operation, body, out)
}

// increment makes one attempt at an update. It repeats a transaction with its token, as an SDK does.
func (c *endpointClient) increment(ctx context.Context) check.Outcome {
	update := func(name string) string {
		return fmt.Sprintf(`{"TableName": %q, "Key": {%s}, "UpdateExpression": "SET writes = list_append(if_not_exists(writes, :none), :n)", `+
			`"ExpressionAttributeValues": {":none": {"L": []}, ":n": {"L": [{"N": "%d"}]}}}`, Orders, c.key(name), len(c.writes))
	}
	operation, body, attempts := "UpdateItem", update(c.items[0]), 1
	if len(c.items) > 1 {
		operation, attempts = "TransactWriteItems", maxAttempts
		body = fmt.Sprintf(`{"ClientRequestToken": "%s-%d", "TransactItems": [{"Update": %s}, {"Update": %s}]}`, c.home.Name, len(c.writes), body, update(c.items[1]))
	}
	if c.mixed && c.random.IntN(2) == 0 {
		operation = "TransactWriteItems"
		body = fmt.Sprintf(`{"TransactItems": [{"Update": %s}, {"Put": {"TableName": %q, "Item": {"id": {"S": "mixed"}}}}]}`, body, Ledger)
	}
	outcome := check.Refused
	for n := range attempts {
		server, err := c.attempt(ctx, n+1, operation, body, nil)
		if err == nil {
			if server != cmp.Or(c.server, c.home.Name) {
				c.moves++
			}
			c.server = server
			return check.Done
		}
		if e, ok := errors.AsType[*apiError](err); !ok || e.status == http.StatusInternalServerError || isException(err, "TransactionInProgressException") {
			outcome = check.Unknown
		}
	}
	return outcome
}
