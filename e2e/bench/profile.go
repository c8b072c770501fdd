package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// profile records the first node's CPU profile for up to 30 s in the middle of the next d, and its heap
// halfway, if -profiles is set. A failure is printed and does not end the benchmark.
func (l *lab) profile(ctx context.Context, r *server.Region, name string, d time.Duration) (wait func()) {
	var downloads sync.WaitGroup
	save := func(kind, route string, after time.Duration) {
		file := filepath.Join(l.settings.profiles, fmt.Sprintf("%s-%s.%s.pb.gz", l.benchmark, name, kind))
		if loop.Sleep(ctx, after) {
			if err := download(ctx, r.Nodes[0], "/debug/pprof/"+route, file); err != nil {
				l.progress.print("%s was not written: %v", file, err)
			}
		}
	}
	if l.settings.profiles != "" {
		length := min(max(d/2, time.Second), 30*time.Second)
		downloads.Go(func() { save("cpu", fmt.Sprint("profile?seconds=", int(length.Seconds())), (d-length)/2) })
		downloads.Go(func() { save("heap", "heap", d/2) })
	}
	return downloads.Wait
}

func download(ctx context.Context, n *server.Node, path, file string) error {
	body, err := n.Get(ctx, path, time.Minute)
	if err != nil {
		return err
	}
	return errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, body, 0o644))
}
