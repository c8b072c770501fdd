package bench

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cmd/cli/operations"
)

func (o *Options) validateProfiles() error {
	switch {
	case o.CPUProfiles == "":
		return nil
	case len(o.Operators) == 0:
		return errors.New("bench: no server to take CPU profiles of")
	case len(o.Sweep) > 0:
		return errors.New("bench: CPU profiles cannot be combined with a sweep: leave out the sweep, or set one rate")
	case o.Duration < time.Second:
		return fmt.Errorf("bench: %v is too short for a CPU profile: set a duration of 1s or more", o.Duration)
	}
	return nil
}

// makeProfilesFolder makes the folder before anything is measured, so that
// nobody waits for a run whose profiles cannot be written.
func (b *bench) makeProfilesFolder() error {
	if b.CPUProfiles == "" {
		return nil
	}
	if err := os.MkdirAll(b.CPUProfiles, 0o755); err != nil {
		return fmt.Errorf("bench: cannot create the folder for CPU profiles: %w", err)
	}
	return nil
}

// profiler takes a profile of each server while a case is measured. The zero
// profiler takes none.
type profiler struct {
	servers []string // URLs
	prefix  string   // of the files' names
	seconds int
}

// profiler returns the profiler of a case. Cases count from 1, in the order of
// the results.
func (b *bench) profiler(number int) profiler {
	return profiler{
		servers: b.Operators,
		prefix:  filepath.Join(b.CPUProfiles, fmt.Sprintf("%d-node-", number)),
		seconds: b.profiled,
	}
}

// begin begins to take the profiles. wait waits until all are written, or ctx
// has ended; whoever calls begin calls it.
func (p profiler) begin(ctx context.Context) (wait func() error) {
	errs := make([]error, len(p.servers))
	var wg sync.WaitGroup
	for i, server := range p.servers {
		name := fmt.Sprintf("%s%d.pb.gz", p.prefix, i+1)
		wg.Go(func() {
			if err := p.take(ctx, server, name); err != nil {
				errs[i] = fmt.Errorf("bench: CPU profile of node %d: %w", i+1, err)
			}
		})
	}
	return func() error {
		wg.Wait()
		return errors.Join(errs...)
	}
}

// take writes a profile of a server into a file.
func (p profiler) take(ctx context.Context, server, name string) error {
	profile, err := p.fetch(ctx, server)
	if err != nil {
		return err
	}
	if err := os.WriteFile(name, profile, 0o644); err != nil {
		return fmt.Errorf("free disk space or choose another folder: %w", err)
	}
	return nil
}

func (p profiler) fetch(ctx context.Context, server string) ([]byte, error) {
	took := time.Duration(p.seconds) * time.Second
	ctx, cancel := context.WithTimeoutCause(ctx, took+drainTime,
		fmt.Errorf("timed out %v after the measurement; if the node is overloaded, try fewer clients", drainTime))
	defer cancel()
	path := fmt.Sprintf("/debug/pprof/profile?seconds=%d", p.seconds)
	body, err := operations.Call(ctx, http.MethodGet, server, path)
	if refusal, ok := errors.AsType[*operations.Refusal](err); ok && refusal.Code == http.StatusNotFound {
		return nil, fmt.Errorf("%s%s: not found: start the node with --pprof", server, path)
	} else if ok {
		return nil, fmt.Errorf("%s%s: %.512s", server, path, refusal)
	} else if err != nil {
		return nil, fetchError(ctx, fmt.Errorf("%s: %w", server, err))
	}
	return body, nil
}

// fetchError says why ctx has ended, if that is why something failed.
func fetchError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("%w (%w)", context.Cause(ctx), err)
	}
	return err
}
