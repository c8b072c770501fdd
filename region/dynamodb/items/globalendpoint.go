package items

import "context"

type globalEndpointKey struct{}

// globalRequest is what the operations know of a request to the global endpoint.
type globalRequest struct {
	signedRegion string
	movable      bool
}

// AtGlobalEndpoint says that a request is signed for a region, which its ARNs must name. If it is movable, the client's
// next request may go to another replica.
func AtGlobalEndpoint(ctx context.Context, signedRegion string, movable bool) context.Context {
	return context.WithValue(ctx, globalEndpointKey{}, globalRequest{signedRegion, movable})
}

// forEndpoint returns the API for the port that a request has come through.
func (a *API) forEndpoint(ctx context.Context) *API {
	r, ok := ctx.Value(globalEndpointKey{}).(globalRequest)
	if !ok {
		return a
	}
	own := *a
	if own.movable = r.movable; own.home.Region != "" {
		own.home.Region = r.signedRegion
	}
	return &own
}
