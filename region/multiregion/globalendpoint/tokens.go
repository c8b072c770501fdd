package globalendpoint

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/multiregion/routing"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Each region keeps its own transaction tokens. While one may still be valid in a former server, that is asked first.

const (
	tokenWindow = machine.TokenWindow * time.Millisecond
	// retryWindow is how long after a change of servers an SDK may repeat a request that it sent before.
	retryWindow = 2 * time.Minute
	// askTime is long enough for a region that has just stopped to count as silent.
	askTime = 8 * time.Second
)

var errSilent = errors.New("the region does not answer")

// askFormerServers reports whether another region has answered a transaction, because it knows the token.
func (e *Endpoint) askFormerServers(ctx context.Context, r *awsjson.Request, a *catalog.Assignment, names func() []string) (answered bool, _ error) {
	if r.Operation != "TransactWriteItems" && r.Operation != "ExecuteTransaction" || len(a.Former) == 0 || e.clients.Age(a) > tokenWindow {
		return false, nil
	}
	var in struct{ ClientRequestToken *string }
	all := e.tablesOf(names())
	if json.Unmarshal(r.Body, &in) != nil || in.ClientRequestToken == nil || all.allStrong() { // their regions share the tokens
		return false, nil
	}
	for _, region := range slices.Backward(a.Former) {
		if !all.allMove(a.Region, region) || !all.allMove(a.Region, e.env.Region) {
			continue
		}
		response, err := e.ask(ctx, r, region, a)
		switch {
		case err == nil && response != nil:
			r.PassOn(response.ServeHTTP)
			return true, nil
		case err == nil:
		case !errors.Is(err, errSilent):
			return false, unavailable("Region %s may know the ClientRequestToken, and could not be asked. The request was not executed.", region)
		case isRetry(r.HTTP) && e.clients.Age(a) < retryWindow:
			return false, &awsjson.Exception{Status: http.StatusInternalServerError, Name: "InternalServerError", Message: fmt.Sprintf(
				"An earlier attempt at this transaction may have been executed in region %s, which does not answer. This attempt was not executed.", region),
				Err: storage.Errorf(storage.Ambiguous, "%w", err)}
		}
	}
	return false, nil
}

// ask returns a region's response if it knows the token, and nil if it does not.
func (e *Endpoint) ask(ctx context.Context, r *awsjson.Request, region string, a *catalog.Assignment) (*routing.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	for retry := (loop.Backoff{Min: 50 * time.Millisecond, Max: time.Second / 2}); !e.clients.Silent(region); {
		attempt, cancel := context.WithTimeout(ctx, askTime/2)
		response, err := e.forwarder.Ask(routing.Direct(r.Resend(attempt), e.destination(region, route{Assignment: a, Replay: true})))
		cancel()
		raised := func(name string) bool { return bytes.Contains(response.Body, []byte("#"+name+"Exception")) }
		switch {
		case err != nil || response.Status >= http.StatusInternalServerError || raised("Throttling"):
			if !retry.Sleep(ctx) {
				return nil, ctx.Err()
			}
		case response.Status == http.StatusOK || raised("IdempotentParameterMismatch") || raised("TransactionInProgress"):
			return response, nil
		default: // a request that it refuses cannot have run there
			return nil, nil
		}
	}
	return nil, errSilent
}

// isRetry reads the header in which the AWS SDKs count their attempts, such as "attempt=2; max=3".
func isRetry(r *http.Request) bool {
	for field := range strings.SplitSeq(r.Header.Get("Amz-Sdk-Request"), ";") {
		if attempt, ok := strings.CutPrefix(strings.TrimSpace(field), "attempt="); ok {
			return attempt != "1"
		}
	}
	return false
}
