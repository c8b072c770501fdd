package main

import (
	"context"
	"io"
	"path/filepath"
	"time"

	"github.com/roundtabledb/roundtable/e2e/bench/peer"
)

// peerOf starts a peer that ends with the goal. A peer that is missing is the
// zero value and a reason, not an error.
func peerOf[T io.Closer](l *lab, name string, start func(dir string) (T, error)) (p T, missing error, err error) {
	l.progress.say("start %s", name)
	dir, err := l.newDir("peer")
	if err != nil {
		return p, nil, err
	}
	p, err = start(dir)
	if peer.Missing(err) {
		return p, err, nil
	}
	if err == nil {
		l.keep(p)
	}
	return p, nil, err
}

const echoName = "net/http JSON echo"

// echo starts the server that only does HTTP and JSON.
func (l *lab) echo(ctx context.Context) (endpoints, error) {
	e, _, err := peerOf(l, echoName, func(dir string) (*peer.Echo, error) { return peer.StartEcho(ctx, l.self, dir) })
	if err != nil {
		return endpoints{}, err
	}
	return endpoints{name: echoName, urls: []string{e.Endpoint}, region: "local-1", processes: e.Processes()}, nil
}

// The names of dynalite.
const (
	dynaliteName   = "dynalite in memory"
	dynaliteOnDisk = "dynalite on disk"
)

// dynalite starts dynalite, if npm has it, in memory or on disk.
func (l *lab) dynalite(ctx context.Context, onDisk bool) (*peer.Emulator, error, error) {
	return peerOf(l, "dynalite", func(dir string) (*peer.Emulator, error) {
		program, err := l.findDynalite(ctx)
		if err != nil {
			return nil, err
		}
		data := ""
		if onDisk {
			data = filepath.Join(dir, "data")
		}
		return peer.StartDynalite(ctx, program, filepath.Join(dir, "dynalite.log"), data)
	})
}

// findDynalite finds dynalite's program once in a run.
func (l *lab) findDynalite(ctx context.Context) (string, error) {
	if l.dynaliteProgram == "" && l.noDynalite == nil {
		dir, err := filepath.Abs(filepath.Join(l.settings.dir, "dynalite"))
		if err != nil {
			return "", err
		}
		patience := time.Minute
		if l.settings.quick {
			patience = 10 * time.Second
		}
		l.progress.say("ask npm for dynalite, for %v at most", patience)
		l.dynaliteProgram, l.noDynalite = peer.FindDynalite(ctx, dir, patience)
	}
	return l.dynaliteProgram, l.noDynalite
}
