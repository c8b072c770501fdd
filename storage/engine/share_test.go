package engine

import (
	"fmt"
	"testing"
)

func TestShareShrinksAndRestores(t *testing.T) {
	e, err := Open(Options{Dir: t.TempDir(), FreeSpace: func(string) (Space, error) { return Space{Free: 2 * leastReserve, Total: 1 << 30}, nil }})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	for _, c := range []struct {
		fraction   float64
		reserve    int64
		spaceState SpaceState
	}{{1, 0, Low}, {0.25, leastReserve, Full}, {1, 0, Low}} {
		e.Share(c.fraction, c.reserve)
		value := make([]byte, 4<<10)
		for i := range 10_000 {
			e.cache.fill(fmt.Append(nil, i), value, e.cache.freezes.Load())
		}
		used, limit := 2*e.plan.delta, int64(c.fraction*float64(e.Requirements().Elastic))
		for i := range e.cache.shards {
			used += e.cache.shards[i].bytesLocked()
		}
		if _, spaceState, _ := e.Space(); spaceState != c.spaceState || used > limit || used < limit*9/10 {
			t.Errorf("%+v: the disk is %v, and %d of %d bytes are used", c, spaceState, used, limit)
		}
	}
}
