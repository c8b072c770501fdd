package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// Local is a region of real processes on this machine's loopback, which lives
// for a benchmark.
type Local struct {
	dir    string
	region *local.Deployment
}

// The credentials of a Local.
const (
	localKey    = "BENCHMARK"
	localSecret = "only-for-benchmarks"
)

// StartLocal starts a region of so many nodes of binary, each with a folder
// under dir, and returns when they answer. extra are further arguments of serve.
func StartLocal(ctx context.Context, binary, dir string, nodes int, extra []string) (*Local, error) {
	dir, err := os.MkdirTemp(dir, "roundtable-bench-")
	if err != nil {
		return nil, fmt.Errorf("bench: %w", err)
	}
	l := &Local{dir: dir}
	if err := l.start(ctx, binary, nodes, extra); err != nil {
		return nil, errors.Join(fmt.Errorf("bench: start a region: %w", err), l.Close())
	}
	return l, nil
}

func (l *Local) start(ctx context.Context, binary string, nodes int, extra []string) (err error) {
	credentials := filepath.Join(l.dir, "credentials")
	text := fmt.Sprintf("[bench]\naws_access_key_id = %s\naws_secret_access_key = %s\n", localKey, localSecret)
	if err := os.WriteFile(credentials, []byte(text), 0o600); err != nil {
		return err
	}
	l.region, err = local.New(local.Options{
		Binary: binary, Folder: l.dir, Nodes: nodes, Credentials: credentials,
		// As many partitions as everybody gets, and more memory than tests have: the
		// default would give each of them half of a container.
		Args: append([]string{"--partitions", "0", "--memory-mb", "1024", "--log-level", "warn"}, extra...),
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return l.region.Start(ctx)
}

// Use makes o measure the region.
func (l *Local) Use(o *Options) {
	o.Region, o.AccessKey, o.SecretKey = l.region.Regions[0].Name, localKey, localSecret
	o.Endpoints, o.Processes, o.Operators = nil, nil, nil
	for _, n := range l.region.Nodes() {
		o.Endpoints = append(o.Endpoints, n.Endpoint())
		o.Processes = append(o.Processes, n.Process().ID())
		o.Operators = append(o.Operators, "http://"+n.Operations)
	}
}

// Close ends the region and removes what it has stored.
func (l *Local) Close() error {
	var err error
	if l.region != nil {
		err = l.region.Close()
	}
	return errors.Join(err, os.RemoveAll(l.dir))
}

// SyncTime is how long it takes to append 4 KiB to a file in dir and make that
// durable: the yardstick of every durable write. It is the median of a few
// hundred. An empty dir is the one for temporary files.
func SyncTime(dir string) (time.Duration, error) {
	f, err := os.CreateTemp(dir, "roundtable-sync-")
	if err != nil {
		return 0, fmt.Errorf("bench: %w", err)
	}
	defer os.Remove(f.Name())
	defer f.Close()
	const writes, size = 200, 4 << 10
	// Room is made before, as every log does.
	block := make([]byte, size)
	for range writes { // one large write would be cached as one folio, which is slower to sync
		if _, err := f.Write(block); err != nil {
			return 0, fmt.Errorf("bench: %w", err)
		}
	}
	if err := f.Sync(); err != nil {
		return 0, fmt.Errorf("bench: %w", err)
	}
	took := make([]time.Duration, writes)
	for i := range took {
		begin := time.Now()
		if _, err := f.WriteAt(block, int64(i*size)); err != nil {
			return 0, fmt.Errorf("bench: %w", err)
		}
		if err := syncData(f); err != nil {
			return 0, fmt.Errorf("bench: %w", err)
		}
		took[i] = time.Since(begin)
	}
	slices.Sort(took)
	return took[writes/2], nil
}
