package diskrepair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	// After maxQuickRetries returns to its files, each followed by damage within retryWindow, a node
	// asks for a rebuild before it verifies them again.
	maxQuickRetries = 3
	retryWindow     = time.Hour

	// A stand-in verifies its files at doubling intervals. Read errors often pass; wrong bytes rarely do.
	firstRecheckAfterReadError, firstRecheck, maxRecheck = time.Second, 30 * time.Second, 5 * time.Minute
	// recheckRest is how many times longer than a verification the pause after it is, at least.
	recheckRest = 4

	progressInterval = 30 * time.Second
)

var errIntact = errors.New("its files have passed verification")

// retryOrWait makes the node a stand-in. After a read error, or if it has been one before, it tries its
// files first.
func (d *Disk) retryOrWait() error {
	dir := d.dir
	if _, err := d.repairs.NewDisk(dir); err != nil { // the node's names must be right
		return err
	}
	if _, _, err := datadir.ReadSealer(dir); err != nil && storage.AsDamage(err) == nil { // and its key
		return err
	}
	if r := d.repairs.Read(); !r.Waited && !r.VerifyFirst {
		return d.becomeStandIn()
	}
	// If a supervisor kills this start for being slow, the next one verifies in the background.
	err := d.repairs.Update(func(r *datadir.Repair) {
		if r.Waited {
			r.Failures = 0
		}
		r.Waited, r.VerifyFirst = false, false
	})
	if err != nil {
		return err
	}
	if d.verifyFiles("they were damaged or unreadable before") != nil {
		return d.becomeStandIn()
	}
	return d.returnToFiles()
}

// returnToFiles records that the old files have passed verification. If the region replaces the disk
// all the same, it refuses them, and Stopped resumes the repair with the same new disk.
func (d *Disk) returnToFiles() error {
	d.dir.Logger.Warn("the files are intact now; using them again")
	return d.repairs.Update(func(r *datadir.Repair) {
		r.Phase, r.Retries, r.RetriedAt = datadir.Retrying, r.Retries+1, d.opts.Now().UTC()
	})
}

// restartWithFiles ends a stand-in whose files have passed verification.
func (d *Disk) restartWithFiles() error {
	if err := d.returnToFiles(); err != nil {
		return err
	}
	return fmt.Errorf("%w: %w", ErrRestart, errIntact)
}

// untilIntact returns a context that ends with errIntact once a stand-in's files pass verification.
// stop waits until nothing reads them any more.
func (d *Disk) untilIntact(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	release := context.AfterFunc(d.ctx, func() { cancel(nil) })
	var checking sync.WaitGroup
	checking.Go(func() {
		if d.awaitIntact(ctx) {
			cancel(errIntact)
		}
	})
	return ctx, func() {
		release()
		cancel(nil)
		checking.Wait()
	}
}

func (d *Disk) awaitIntact(ctx context.Context) bool {
	r := d.repairs.Read()
	if r.Unverifiable {
		return false
	}
	backoff := loop.Backoff{Min: firstRecheck, Max: maxRecheck}
	if r.ReadError {
		backoff.Min = firstRecheckAfterReadError
	}
	for i, pause := r.Retries, backoff.Delay(r.Retries); loop.Sleep(ctx, pause); i++ {
		start := time.Now()
		err := d.firstDamage(ctx)
		if err == nil || ctx.Err() != nil {
			break
		}
		pause = max(backoff.Delay(i+1), recheckRest*time.Since(start))
		d.dir.Logger.Info("the files still fail verification; will retry", "error", err, "after", pause)
	}
	return ctx.Err() == nil
}

// firstDamage verifies all files, and returns why they cannot be used.
func (d *Disk) firstDamage(ctx context.Context) error {
	damage, err := verifyStopped(ctx, d.dir, d.progressLogger())
	if i := slices.IndexFunc(damage, preventsStart); i >= 0 {
		return damage[i]
	}
	if r := d.repairs.Read(); errors.Is(err, errNoNode) && r.ReadError && r.Disk.RegionID == "" {
		return nil // the read failed during the node's first start
	}
	return err
}

// progressLogger reports on a verification, during which the node is out of service.
func (d *Disk) progressLogger() func(bytes int64) {
	read, logged := int64(0), time.Now()
	return func(bytes int64) {
		if read += bytes; time.Since(logged) >= progressInterval {
			logged = time.Now()
			d.dir.Logger.Info("still verifying the write-ahead log and the store", "bytes_read", read)
		}
	}
}
