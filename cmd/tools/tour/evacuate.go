package tour

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/aws/smithy-go"

	"github.com/roundtabledb/roundtable/cmd/cli/operations"
)

// increments is how often the counter is incremented in each region.
const increments = 10

// evacuate moves a counter's application from the first region to the second.
func (t *Tour) evacuate(ctx context.Context) (detail string, err error) {
	// This fails in a region that someone else has evacuated, which the tour must not resume.
	if _, err := t.count(ctx, 0); err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, t.resume(ctx)) }()
	begin := time.Now()
	if err := t.leave(ctx); err != nil {
		return "", err
	}
	took := time.Since(begin)
	err = t.put(ctx, 0, "counter", "0")
	if refusal, ok := errors.AsType[smithy.APIError](err); !ok || refusal.ErrorCode() != "ReadOnlyRegionException" {
		return "", cmp.Or(err, errors.New("the evacuated region accepted a write"))
	}
	n, err := t.count(ctx, 1)
	if err == nil && n != 2*increments {
		err = fmt.Errorf("the counter is %d after %d increments", n, 2*increments)
	}
	return fmt.Sprintf("counted to %d, evacuated in %s, a write refused, counted on to %d in %s",
		increments, round(took), n, t.options.Regions[1].Name), err
}

// leave evacuates the first region, and waits until that has finished.
func (t *Tour) leave(ctx context.Context) error {
	// Only the wait can be interrupted: an abandoned request could take effect after the resume.
	err := t.operate(context.WithoutCancel(ctx), http.MethodPost, "evacuate?timeout=0s")
	if refusal, ok := errors.AsType[*operations.Refusal](err); ok && refusal.Code == http.StatusGatewayTimeout {
		err = t.operate(ctx, http.MethodGet, "evacuation")
	}
	return err
}

// count increments the counter by reading and writing it, so a stale replica would lose increments.
func (t *Tour) count(ctx context.Context, region int) (n int, _ error) {
	for range increments {
		stored, err := t.get(ctx, region, "counter")
		if err != nil {
			return 0, err
		}
		if n, err = strconv.Atoi(cmp.Or(stored, "0")); err != nil {
			return 0, err
		}
		n++
		if err := t.put(ctx, region, "counter", strconv.Itoa(n)); err != nil {
			return 0, err
		}
	}
	return n, nil
}

// resume ends the evacuation even if ctx is canceled.
func (t *Tour) resume(ctx context.Context) error {
	if err := t.operate(context.WithoutCancel(ctx), http.MethodPost, "resume"); err != nil {
		return fmt.Errorf("the region may still refuse writes; run roundtable region resume %s: %w", t.options.Regions[0].Name, err)
	}
	if ctx.Err() != nil {
		return nil
	}
	return t.put(ctx, 0, "resumed", "yes")
}

// operate calls one of the first region's operator routes, signed with the tour's key.
func (t *Tour) operate(ctx context.Context, method, route string) error {
	ctx, cancel := context.WithTimeout(operations.WithCredentials(ctx, t.clients[0].Options().Credentials), time.Minute)
	defer cancel()
	_, err := operations.Call(ctx, method, t.options.EvacuateEndpoint, "/regions/"+url.PathEscape(t.options.Regions[0].Name)+"/"+route)
	return err
}
