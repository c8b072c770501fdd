package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
)

// reference-operations: what an operator does to the reference deployment.

var referenceOperations = []string{"start", "verify", "backup", "replacement"}

func measureReferenceOperations(ctx context.Context, l *lab) error {
	small, large := l.referenceSizes()
	both := []*reference{l.reference(3, small), l.reference(3, large)}
	if err := l.loadReferences(ctx, both...); err != nil {
		return err
	}
	return l.eachCase(ctx, referenceOperations, func(name string) error {
		var seconds [2]float64
		for i, r := range both {
			took, err := r.timeOperation(ctx, name)
			if err != nil {
				return fmt.Errorf("%s: %w", r.name, err)
			}
			seconds[i] = took.Seconds()
			l.progress.print("%s: %s took %.1f s", r.name, name, seconds[i])
			r.reportMemory(ctx, name)
			if err := l.cleanUp(); err != nil {
				return err
			}
		}
		l.report(l.ratioRow(name+": time per item", "µs", 1e6*seconds[1]/float64(large), both[0].name, 1e6*seconds[0]/float64(small), judge.AtMost(1.5)).
			With("%.1f s against %.1f s", seconds[1], seconds[0]))
		return nil
	})
}

// timeOperation begins with uncached files at both sizes, since only the smaller may fit the page cache.
func (r *reference) timeOperation(ctx context.Context, name string) (time.Duration, error) {
	var arguments []string
	if name == "backup" {
		// A region remembers its object store, so that is kept with the data.
		store, err := filepath.Abs(filepath.Join(r.dir, "objects"))
		if err := errors.Join(err, os.MkdirAll(store, 0o755)); err != nil {
			return 0, err
		}
		arguments = []string{"--object-store", "file://" + store}
	}
	if err := r.start(ctx, arguments...); err != nil {
		return 0, err
	}
	if name == "start" {
		return r.timeStart(ctx)
	}
	if err := evict(r.dir, r.processes...); err != nil {
		return 0, err
	}
	r.lab.progress.say("%s: %s begins", r.name, name)
	defer r.profile(ctx, name, time.Duration(r.items)*5*time.Microsecond)()
	began := time.Now()
	switch name {
	case "verify":
		err := r.deployment.Command(ctx, "verify")
		return time.Since(began), err
	case "backup":
		ctx, cancel := context.WithTimeout(ctx, copyTimeout)
		defer cancel()
		arn, err := r.createBackup(ctx)
		took := time.Since(began)
		if err == nil {
			_, err = r.client(0).DeleteBackup(ctx, &dynamodb.DeleteBackupInput{BackupArn: arn})
		}
		return took, err
	default:
		return r.timeReplacement(ctx)
	}
}

// timeStart measures from the start of all nodes to the first consistent read.
func (r *reference) timeStart(ctx context.Context) (time.Duration, error) {
	if err := errors.Join(r.nodes.Stop(ctx), evict(r.dir)); err != nil {
		return 0, err
	}
	began := time.Now()
	if err := r.launch(ctx, r.nodes); err != nil {
		return 0, err
	}
	err := retry(ctx, func() error { return r.call(ctx, "GetItem", `,"ConsistentRead":true,"Key":{`+r.key(0)+`}`) })
	return time.Since(began), err
}

// timeReplacement gives a node an empty disk. That needs no copy of the kept data: the node
// restores its part, in the next run if this one is interrupted.
func (r *reference) timeReplacement(ctx context.Context) (time.Duration, error) {
	last := r.lastNode()
	dir := last.Nodes[0].Dir
	if err := last.Stop(ctx); err != nil {
		return 0, err
	}
	// A node would refuse a directory that is half deleted.
	if err := errors.Join(os.RemoveAll(dir+".old"), os.Rename(dir, dir+".old"), os.RemoveAll(dir+".old")); err != nil {
		return 0, err
	}
	began := time.Now()
	if err := r.launch(ctx, last); err != nil {
		return 0, err
	}
	if err := r.awaitCaughtUp(ctx); err != nil {
		return 0, err
	}
	took := time.Since(began)
	size, err := allocatedBytes(dir)
	if err == nil && size.total() < int64(r.items)*referenceItemBytes/3 { // no codec achieves that
		err = fmt.Errorf("the new node counts as caught up with only %d bytes", size.total())
	}
	return took, err
}
