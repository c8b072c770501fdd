package operations

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

// Choose returns the first of a region's endpoints whose node gets traffic, or else the first that
// serves fallbackPath, or else the first. skipped is why it did not choose the first. It only reads.
func Choose(ctx context.Context, endpoints []string, fallbackPath string) (chosen string, skipped error) {
	const trafficCheck = "/readyz?strong=ignore"
	if skipped = try(ctx, endpoints[0], trafficCheck); skipped == nil {
		return endpoints[0], nil
	}
	if i := firstToRespond(ctx, endpoints[1:], trafficCheck); i >= 0 {
		return endpoints[1+i], skipped
	}
	if i := firstToRespond(ctx, endpoints, fallbackPath); i > 0 {
		return endpoints[i], skipped
	}
	return endpoints[0], nil
}

func firstToRespond(ctx context.Context, endpoints []string, path string) int {
	return slices.Index(loop.Map(endpoints, func(endpoint string) error { return try(ctx, endpoint, path) }), nil)
}

func try(ctx context.Context, endpoint, path string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	_, err := Call(ctx, http.MethodGet, endpoint, path)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("no answer within %v", probeTimeout)
	}
	if refusal, ok := errors.AsType[*Refusal](err); ok && refusal.Denied() && path == "/metrics" {
		return nil // only a running node checks who calls
	}
	return err
}
