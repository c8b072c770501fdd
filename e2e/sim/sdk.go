package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

const (
	// clientTimeout is short, so that a node that does not respond does not end a client's traffic.
	clientTimeout = 3 * time.Second
	// maxAttempts and firstBackoff govern the retries of an sdkClient.
	maxAttempts  = 4
	firstBackoff = 25 * time.Millisecond
)

// attempt sends a client's DynamoDB request once. It returns an error unless the outcome is Done.
func (r *Region) attempt(ctx context.Context, operation, body string, out any) (check.Outcome, error) {
	return r.attemptAt(ctx, r.anyProcess(), operation, body, out)
}

// attemptAt is attempt at a given process, which is nil if the region is down.
func (r *Region) attemptAt(ctx context.Context, p *Process, operation, body string, out any) (check.Outcome, error) {
	if p == nil {
		return check.Refused, fmt.Errorf("%s is down", r.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, clientTimeout)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	w, began := r.world, time.Now()
	defer p.node.mayStall(operation)()
	denied := p.expectTable(Orders)
	err := p.post(ctx, dynamoDB+operation, body, out)
	if isException(err, "ResourceNotFoundException") && strings.Contains(body, strconv.Quote(Orders)) {
		denied(err)
	}
	w.log.add(true, fmt.Sprintf("    client of %s: %s %.600s: %v, after %v", p.node.host, operation, body, err, time.Since(began)))
	response, _ := errors.AsType[*apiError](err)
	switch {
	case p.ctx.Err() != nil:
		return check.Unknown, fmt.Errorf("%s has died", p.node.host)
	case err == nil:
		w.mu.Lock()
		defer w.mu.Unlock()
		w.mu.requests[operation]++
		return check.Done, nil
	case response != nil && response.status == http.StatusBadRequest && !isException(err, "TransactionInProgressException"):
		return check.Refused, err
	}
	return check.Unknown, err
}

// commitTime is roughly the longest that a write to the shared table takes without faults.
func (w *World) commitTime() time.Duration {
	d := w.options.Network
	if w.options.Strong != nil {
		return d.Sync + 4*(d.Far+d.FarJitter)
	}
	return d.Sync + 4*(d.Near+d.NearJitter)
}

// drawTimeout returns the timeout of an attempt. One in four is so short that even a healthy node may
// still be working on the request.
func (w *World) drawTimeout() time.Duration {
	if w.random.below(4) > 0 {
		return clientTimeout
	}
	return time.Duration(1 + w.random.below(int64(2*w.commitTime())+1))
}

// sdkClient behaves like an AWS SDK behind a load balancer: it times out, and retries through another
// node while the earlier attempt may still be running. It is for one goroutine.
type sdkClient struct {
	region *Region
	random *rand.Rand
	last   *Process
}

func (r *Region) newSDKClient(name string) *sdkClient {
	return &sdkClient{region: r, random: randomFor(r.world.options.Seed, name+" in "+r.Name)}
}

// attempt avoids the node of the previous attempt.
func (c *sdkClient) attempt(ctx context.Context, operation, body string, out any) (check.Outcome, error) {
	if others := slices.DeleteFunc(c.region.processes(), func(p *Process) bool { return p == c.last }); len(others) > 0 {
		c.last = others[c.random.IntN(len(others))]
	} else {
		c.last = c.region.anyProcess()
	}
	ctx, cancel := context.WithTimeout(ctx, c.region.world.drawTimeout())
	defer cancel()
	return c.region.attemptAt(ctx, c.last, operation, body, out)
}

// retry repeats an attempt while it is throttled or its outcome is unknown. Half the retries skip the backoff.
func (c *sdkClient) retry(ctx context.Context, attempt func() (check.Outcome, error)) {
	for n := range maxAttempts {
		if n > 0 && c.random.IntN(2) == 0 && !loop.Sleep(ctx, upTo(c.random, firstBackoff<<(n-1))) {
			return
		}
		if outcome, err := attempt(); ctx.Err() != nil || outcome != check.Unknown && !isException(err, "ThrottlingException") {
			return
		}
	}
}

// transact sends a TransactWriteItems that has a ClientRequestToken, and adds the responses to token.
func (c *sdkClient) transact(ctx context.Context, token *check.Token, body string) {
	c.retry(ctx, func() (check.Outcome, error) {
		outcome, err := c.attempt(ctx, "TransactWriteItems", body, nil)
		if !token.Add(outcome, err) {
			c.region.world.unexpected(&check.Violation{Promise: AppliedOnce, Detail: fmt.Sprintf("a retry of %.60s got %v", body, err)})
		}
		return outcome, err
	})
}
