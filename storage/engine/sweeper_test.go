package engine

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

// Keys that are overwritten after a scan has passed them must count as garbage too.
func TestCheckpointsDoNotWaitForScansAfterRestart(t *testing.T) {
	const keys, size, file = 600, 1000, 200_000
	opts := Options{Dir: t.TempDir(), Sync: skipSync, large: size, valueFile: file, sweep: 1, sweepWait: time.Millisecond}
	synctest.Test(t, func(t *testing.T) {
		e := openOn(t, newDisk(1<<40), opts)
		putEvery(t, e, keys, 1, size)
		mustClose(t, e)
		e = openOn(t, newDisk(1<<40), opts)
		defer mustClose(t, e)
		e.readDelay.Store(int64(time.Second))
		began := time.Now()
		checkpoint(t, e)
		checkpoint(t, e)
		if took := time.Since(began); took > opts.sweepWait {
			t.Errorf("two checkpoints took %v", took)
		}
		time.Sleep(185 * time.Second) // nearly all of the first file
		putEvery(t, e, keys, 1, 0)
		e.readDelay.Store(0)
		idle(t, e)
		if files, _ := valueFiles(t, opts.Dir); files != 1 {
			t.Errorf("%d files are left", files)
		}
	})
}

// The sweeps cannot keep up here, and read values that have been overwritten meanwhile.
func TestSlowSweepsBesideWrites(t *testing.T) {
	const keys, size, file = 200, 2000, 32 << 10
	opts := Options{Dir: t.TempDir(), Sync: skipSync, large: size, valueFile: file, sweep: file, sweepWait: time.Millisecond}
	synctest.Test(t, func(t *testing.T) {
		e := openOn(t, newDisk(1<<40), opts)
		e.readDelay.Store(int64(time.Millisecond))
		random, want := rand.New(rand.NewPCG(1, 1)), map[string]string{}
		for round := range 150 {
			for range 20 {
				key := fmt.Sprint(random.IntN(keys))
				want[key] = noise(round, size)
				commit(t, e, key, want[key])
			}
			checkpoint(t, e)
			time.Sleep(5 * time.Millisecond)
			if length := e.collector.logBytes.Load(); length > 3*keys*size {
				t.Errorf("round %d: the log has %d bytes", round, length)
				break
			}
		}
		mustClose(t, e)
		e = openOn(t, newDisk(1<<40), opts)
		defer mustClose(t, e)
		for key, value := range want {
			if got, err := e.Get([]byte(key)); err != nil || string(got) != value {
				t.Errorf("%s is %.5q, want %.5q: %v", key, got, value, err)
			}
		}
	})
}
