package main

import (
	"crypto/rand"
	"fmt"
	"os"
	"runtime"
	"runtime/metrics"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// TestBubble prints what depends on the schedule. It loses updates only if goroutines yield at mutexes.
func TestBubble(t *testing.T) {
	synctest.Test(t, func(*testing.T) {
		var mu sync.Mutex
		var wg sync.WaitGroup
		counter, pointers := 0, map[*int]bool{}
		runnable := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
		for i := range 100 {
			pointers[&i] = true
			wg.Go(func() {
				runtime.LockOSThread()
				defer runtime.UnlockOSThread()
				select {
				case <-time.After(time.Second):
					fmt.Print("first ")
				case <-time.After(time.Second):
				}
				mu.Lock()
				seen := counter
				mu.Unlock()
				mu.Lock()
				defer mu.Unlock()
				counter = seen + 1
				metrics.Read(runnable)
				fmt.Println(i, rand.Text(), runnable[0].Value.Uint64())
			})
		}
		wg.Wait()
		for p := range pointers {
			fmt.Print(*p, " ")
		}
		fmt.Println("process", os.Getpid())
		fmt.Println("lost updates:", counter < 100)
		if os.Getenv("CRASH") != "" {
			go panic("crash")
			synctest.Wait()
		}
	})
}
