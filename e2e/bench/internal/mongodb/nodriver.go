//go:build !bench

package mongodb

import "context"

const hasDriver = false

// Start reports that MongoDB is missing.
func Start(context.Context, string, string, int, int) (ReplicaSet, error) { return nil, errNoDriver }
