// Package server runs what is measured: Roundtable's processes and those of its
// peers, on loopback, each with a folder and a log of its own. It knows what they take
// of the machine; what they serve is nothing to it.
package server

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// Process is a process that was started.
type Process struct{ *local.Process }

// Start starts a program whose output goes to a file. It dies with this one.
func Start(log, program string, arguments ...string) (*Process, error) {
	p, err := local.Start(program, log, program, arguments...)
	if err != nil {
		return nil, err
	}
	return &Process{p}, nil
}

// shownLines is how much of its output a process shows that has failed.
const shownLines = 40

// Ended reports whether the process has ended by itself, and what it said last.
func (p *Process) Ended() error {
	select {
	case <-p.Done():
		return fmt.Errorf("%s ended by itself, %v:\n%s", p.Name(), p.Wait(context.Background()), p.Tail(shownLines))
	default:
		return nil
	}
}

// awaitEvery is how often it is looked whether a process is ready. Goal 7 asks
// for readiness in milliseconds.
const awaitEvery = 5 * time.Millisecond

// Await waits until ready says so.
func (p *Process) Await(ctx context.Context, ready func(context.Context) error) error {
	for {
		err := ready(ctx)
		if err == nil {
			return nil
		}
		if err := p.Ended(); err != nil {
			return err
		}
		if !loop.Sleep(ctx, awaitEvery) {
			return fmt.Errorf("%s does not become ready: %w\n%s", p.Name(), err, p.Tail(shownLines))
		}
	}
}

// Fetched reports whether a URL answers with status 200.
func Fetched(url string) func(context.Context) error {
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return err
		}
		r.Close = true
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		if answer.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s", url, answer.Status)
		}
		return nil
	}
}

// Dialled reports whether an address accepts connections.
func Dialled(address string) func(context.Context) error {
	return func(ctx context.Context) error {
		var d net.Dialer
		conn, err := d.DialContext(ctx, "tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	}
}

// handedOut has the results of Addresses. The system would offer them again until a server listens there.
var handedOut sync.Map

// Addresses finds ports of loopback that nobody listens on, and that it has not returned before.
func Addresses(n int) ([]string, error) {
	var all []string
	for len(all) < n {
		found, err := local.Addresses(n - len(all))
		if err != nil {
			return nil, err
		}
		for _, address := range found {
			if _, used := handedOut.LoadOrStore(address, true); !used {
				all = append(all, address)
			}
		}
	}
	return all, nil
}
