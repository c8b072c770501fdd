package slowdisk

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

type evictions []int64

func (e *evictions) evict(offset, _ int64) { *e = append(*e, offset) }

func TestCacheEvictsOldest(t *testing.T) {
	var got evictions
	c := cache{capacity: 10}
	for offset, size := range []int64{4, 4, 2, 5} {
		c.add(extent{&got, int64(offset), size})
	}
	if !slices.Equal(got, evictions{0, 1}) || c.size != 7 {
		t.Errorf("evicted %v, and kept %d bytes", got, c.size)
	}
}

func TestDelaysOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d Disk
		began := time.Now()
		d.wait(1)
		end := d.Delay(time.Millisecond)
		var reads sync.WaitGroup
		for range 3 {
			reads.Go(func() { d.wait(4096) })
		}
		reads.Wait()
		got := end()
		d.wait(1)
		if want := (Stats{3, 3 * 4096, 3 * time.Millisecond}); got != want || time.Since(began) != time.Millisecond {
			t.Errorf("%#v in %v", got, time.Since(began))
		}
	})
}
