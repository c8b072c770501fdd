package routing

import (
	"maps"
	"sync"
)

// perRegion holds one value for each linked region, created on first use.
type perRegion[T any] struct {
	linked func(region string) bool
	create func() *T

	mu     sync.Mutex
	values map[string]*T
}

// get returns a region's value. Adding a region drops those that are no longer linked.
func (p *perRegion[T]) get(region string) *T {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.values == nil {
		p.values = map[string]*T{}
	}
	if p.values[region] == nil {
		maps.DeleteFunc(p.values, func(name string, _ *T) bool { return !p.linked(name) })
		p.values[region] = p.create()
	}
	return p.values[region]
}
