package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

const (
	// readyLag is the largest lag at which a cutover is expected to be short.
	readyLag = 3 * time.Second
	// processTimeout is how long a copy may take to start, or to save an accepted cutover.
	processTimeout  = 30 * time.Second
	requestInterval = 50 * time.Millisecond
	requestSuffix   = ".cutover"
)

var errWritten = errors.New("the source is still being written")

// cutoverRequest is a file beside the checkpoint. The follower removes it to accept, and the requester
// to withdraw. Only one of them can succeed, so they agree on the outcome.
type cutoverRequest struct {
	Settle time.Duration `json:"settle"`
	// Deadline, in Unix nanoseconds, ends the request of a suspended process.
	Deadline int64 `json:"deadline"`
	// Accept is Cutover.Accept, separated by spaces.
	Accept string `json:"accept,omitempty"`
	Verify string `json:"verify,omitempty"`
	// Extend is Cutover.Extend.
	Extend bool `json:"extend,omitempty"`
	// Locked tells a copy of release 1.0.0 that the request counts only while its file is locked.
	Locked bool `json:"locked,omitempty"`
}

// maxExtensions is how many comparisons may extend one request. An outage or a late write causes another.
const maxExtensions = 3

// extension is the time that a follower has spent on comparisons for one request.
type extension struct {
	// Request is the Deadline of that request.
	Request int64         `json:"request"`
	Count   int           `json:"count"`
	Spent   time.Duration `json:"spent"`
	// Since is the start of the running comparison, if any.
	Since time.Time `json:"since,omitzero"`
}

// of returns how much later than its Deadline a request expires.
func (e extension) of(r cutoverRequest) time.Duration {
	switch {
	case e.Request != r.Deadline:
		return 0
	case e.Since.IsZero():
		return e.Spent
	}
	return e.Spent + time.Since(e.Since)
}

// submit writes the request, which counts until release is called or the process ends.
func (r cutoverRequest) submit(path string) (release func(), _ error) {
	r.Locked = true
	if err := WriteAtomically(path, true, func(w *os.File) error { return json.NewEncoder(w).Encode(r) }); err != nil {
		return nil, err
	}
	file, err := os.Open(path)
	if err == nil {
		if err = syscall.Flock(int(file.Fd()), syscall.LOCK_SH); err == nil {
			return func() { _ = file.Close() }, nil
		}
		_ = file.Close()
	}
	_ = os.Remove(path) // without the lock, it does not count
	return nil, fmt.Errorf("cannot lock %s: %w", path, err)
}

// Cutover ends a running Copy with Follow.
type Cutover struct {
	Checkpoint string
	// Settle is how long the whole stream must have no writes.
	Settle, Timeout time.Duration
	// Extend adds the time that Run waits for a comparison of all items to Timeout.
	Extend bool
	// Accept names the kinds of settings that may differ.
	Accept []string
	// Verify says which items are compared. The default is VerifyAuto.
	Verify  string
	Console Console

	reader checkpointReader
}

func (c Cutover) validate() error {
	if !slices.Contains([]string{"", VerifyAuto, VerifyAll, VerifySample, VerifyNone}, c.Verify) {
		return fmt.Errorf("invalid --verify %q: use auto, all, sample or none", c.Verify)
	}
	return checkAccepted(c.Accept)
}

// comparesAll reports whether the cutover needs a comparison of all items.
func (c Cutover) comparesAll() bool { return c.Verify != VerifySample && c.Verify != VerifyNone }

// inspect returns the checkpoint, which may be nil, and whether a copy was using it just before.
func (c *Cutover) inspect() (state *checkpoint, running bool, err error) {
	if running, err = isLocked(c.Checkpoint); err == nil {
		state, err = c.reader.load(c.Checkpoint)
	}
	return state, running, err
}

func (c Cutover) notRunning(state *checkpoint) error {
	if state != nil && state.Completed != "" {
		return fmt.Errorf("the copy of %s was already cut over, and the opposite direction is not running", state.Completed)
	}
	return fmt.Errorf("no copy --follow is running with the checkpoint %s", c.Checkpoint)
}

// settingsErr returns the differences that prevented a cutover at the copy's last comparison.
func (c Cutover) settingsErr(state *checkpoint) error {
	return state.Settings.Differences.accept(c.Accept).err()
}

// AwaitReady returns once the scan has finished, the lag is small and the items were compared recently.
// A Timeout of 0 is no limit.
func (c Cutover) AwaitReady(ctx context.Context) error {
	if err := c.validate(); err != nil {
		return err
	}
	// A script may have started the opposite direction in the background just before.
	if state, running, err := c.inspect(); err == nil && !running && state != nil && state.Completed != "" {
		c.Console.printf("%v; waiting up to %v for it to start", c.notRunning(state), min(processTimeout, cmp.Or(c.Timeout, processTimeout)))
	}
	began, started, reported := time.Now(), false, time.Now()
	return loop.Poll(ctx, 4*requestInterval, func() (bool, error) {
		state, running, err := c.inspect()
		var reason error
		switch started = started || running; {
		case err != nil:
			return false, err
		case !running && (started || time.Since(began) > processTimeout):
			return false, c.notRunning(state)
		case !running || state == nil || state.Stream == nil || state.Completed != "":
			reason = c.notRunning(state)
		case !state.Scanned:
			reason = errScanning
		case c.settingsErr(state) != nil:
			// An older result may precede the operator's correction.
			if reason = c.settingsErr(state); state.Settings.Checked.After(began) {
				return false, fmt.Errorf("not ready: %w", reason)
			}
		case state.Stream.lag() > readyLag:
			reason = fmt.Errorf("the lag is %v", state.Stream.lag())
		case state.Discovering:
			reason = errors.New("shards have just closed, and may get more children")
		case c.comparesAll() && state.Comparison.failedSince(began):
			return false, fmt.Errorf("not ready: %v", state.Comparison)
		case c.comparesAll() && !state.Comparison.satisfiesReady():
			if err := os.WriteFile(c.Checkpoint+compareSuffix, nil, 0o600); err != nil {
				return false, err
			}
			reason = errors.New("the items are being compared; a failed request makes that start over")
		default:
			if state.Comparison != nil {
				c.Console.printf("%v", state.Comparison)
			}
			c.Console.printf("ready for the cutover: lag %v", state.Stream.lag())
			c.Console.result(Result{"ready": true, "lagSeconds": state.Stream.lag().Seconds()})
			return true, nil
		}
		if c.Timeout > 0 && time.Since(began) > c.Timeout {
			return false, fmt.Errorf("not ready after %v: %w", c.Timeout, reason)
		}
		if time.Since(reported) > 5*time.Second {
			reported = time.Now()
			c.Console.printf("waiting: %v", reason)
		}
		return false, nil
	})
}

// Run returns nil once the copy has applied the whole stream and will write no more.
func (c Cutover) Run(ctx context.Context) error {
	if err := c.validate(); err != nil {
		return err
	}
	state, running, err := c.inspect()
	switch {
	case err != nil:
		return err
	case !running || state == nil || state.Completed != "":
		return c.notRunning(state)
	case !state.Scanned:
		return fmt.Errorf("no cutover: %w; wait for it with --ready", errScanning)
	}
	began := time.Now()
	path, route, deadline := c.Checkpoint+requestSuffix, state.Route, began.Add(c.Timeout)
	request := cutoverRequest{Settle: c.Settle, Deadline: deadline.UnixNano(), Accept: strings.Join(c.Accept, " "), Verify: c.Verify, Extend: c.Extend}
	release, err := request.submit(path)
	if err != nil {
		return err
	}
	defer release()
	announce := sync.OnceFunc(func() {
		c.Console.printf("comparing all items, which takes a scan of both tables: keep the writers stopped, or interrupt this command\n" +
			"to avoid this wait, run cutover --ready just before you stop the writers, or pass --verify sample; --timeout limits it")
	})
	for overdue := false; !overdue; time.Sleep(requestInterval) {
		if state, running, err = c.inspect(); state != nil {
			extra := state.Extension.of(request)
			if deadline = began.Add(c.Timeout + extra); extra > quickScan {
				announce()
			}
		}
		switch overdue = time.Since(deadline) >= processTimeout; {
		case err == nil && state != nil && state.Route != route:
			state.reportCutover(c.Console)
			c.Console.result(state.Settings.Differences.addTo(Result{
				"complete": true, "skipped": state.Skipped.Items, "reversible": state.Stream != nil, "verified": state.Verified.scope(),
			}))
			return nil
		case err != nil || state == nil || !running:
			_ = os.Remove(path) // or else it expires
			return cmp.Or(err, errors.New("no cutover: the copy has stopped; see its output"))
		case state.Settings.Checked.After(began) && c.settingsErr(state) != nil && os.Remove(path) == nil:
			return withdrawn(c.settingsErr(state))
		case c.comparesAll() && state.Comparison.failedSince(began) && state.Comparison.Began.After(began) && os.Remove(path) == nil:
			return withdrawn(errors.New(state.Comparison.Failure))
		case (ctx.Err() != nil || time.Now().After(deadline)) && os.Remove(path) == nil:
			reason := fmt.Errorf("after %v, %s", deadline.Sub(began).Round(time.Millisecond), cmp.Or(state.Blocker, "the copy has not answered"))
			return withdrawn(cmp.Or(context.Cause(ctx), reason))
		}
	}
	return errors.New("the outcome of the cutover is unknown: see the output of the copy")
}

func withdrawn(reason error) error {
	return fmt.Errorf("no cutover: %w\nthe copy keeps following, so writes to the source can resume", reason)
}

func (c *checkpoint) reportCutover(console Console) {
	if c.Settings.Checked.IsZero() {
		console.printf("warning: the settings were not compared: run roundtable compare")
	}
	c.Settings.Differences.warn(console)
	c.Verified.report(console)
	c.Skipped.report(console)
	if c.Stream == nil {
		console.printf("warning: there is no way back without a scan, because the target has no stream")
	}
	console.printf("cutover complete: applied the stream of %s", c.Completed)
}

// pendingRequest returns the zero value if there is none.
func (f *follower) pendingRequest() (request cutoverRequest, err error) {
	f.locked(func() { request, err = f.pendingRequestLocked() })
	return request, err
}

func (f *follower) pendingRequestLocked() (request cutoverRequest, _ error) {
	file, err := os.OpenFile(f.state.path+requestSuffix, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return request, nil
	} else if err != nil {
		return request, err
	}
	defer file.Close()
	text, err := io.ReadAll(file)
	if err != nil || json.Unmarshal(text, &request) != nil || time.Since(time.Unix(0, request.Deadline)) > f.state.Extension.of(request) {
		return cutoverRequest{}, err
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); !errors.Is(err, syscall.EWOULDBLOCK) {
		return cutoverRequest{}, err
	}
	return request, nil
}

// awaitCutover returns errCutOver once it has accepted a request.
func (f *follower) awaitCutover(ctx context.Context) error {
	var request cutoverRequest
	var since time.Time
	defer f.setUrgent(false)
	for loop.Sleep(ctx, requestInterval) {
		pending, err := f.pendingRequest()
		if err != nil {
			return err
		}
		if pending != request {
			request, since, f.verifyBlocker = pending, time.Now(), ""
			f.setUrgent(request != cutoverRequest{})
		}
		if request == (cutoverRequest{}) {
			continue
		}
		quietLocked := func() bool {
			blocker := f.blockerLocked(since, request.Settle)
			f.state.Blocker = cmp.Or(blocker, f.state.Blocker)
			return blocker == ""
		}
		var quiet bool
		var lastWrite time.Time
		if f.locked(func() { quiet, lastWrite = quietLocked(), f.lastWrite }); !quiet {
			continue
		}
		next, err := f.prepareCutover(ctx, request, lastWrite)
		if errors.Is(err, errGap) {
			return err
		} else if err != nil {
			f.locked(func() { f.state.Blocker = err.Error() })
			loop.Sleep(ctx, saveInterval)
			continue
		}
		f.locked(func() {
			if pending, err = f.pendingRequestLocked(); pending == request && f.lastWrite.Equal(lastWrite) && quietLocked() && os.Remove(f.state.path+requestSuffix) == nil {
				next.Skipped, f.next, err = f.state.Skipped, next, errCutOver
			}
		})
		if err != nil {
			return err
		}
		loop.Sleep(ctx, describeInterval)
	}
	return context.Cause(ctx)
}

// setUrgent lifts the pace while the application is stopped for a cutover.
func (f *follower) setUrgent(urgent bool) {
	f.Source.meter(f.Table).setUrgent(urgent)
	f.Target.meter(f.TargetTable).setUrgent(urgent)
}

// blockerLocked returns "" if every shard was at its end at least settle after both the request and the last write.
func (f *follower) blockerLocked(requested time.Time, settle time.Duration) string {
	stream := f.state.Stream
	drained := stream.earliest(func(s *shardPosition) time.Time { return s.drained })
	f.shards.settled = later(requested, f.lastWrite).Add(settle)
	switch quiet := f.applying == 0 && drained.After(f.shards.settled); {
	case !f.shards.isComplete(), quiet && !f.shards.isSettled():
		return "the list of shards is incomplete"
	case quiet:
		return ""
	case stream.lag() <= readyLag && f.lastWrite.After(requested):
		return errWritten.Error()
	}
	return fmt.Sprintf("the stream is not applied to its end (lag %v)", stream.lag())
}

// prepareCutover returns the checkpoint of the way back, if the settings and the items allow the cutover.
func (f *follower) prepareCutover(ctx context.Context, request cutoverRequest, lastWrite time.Time) (*checkpoint, error) {
	next, sourceTTL, err := f.prepareRollback(ctx, request)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	verifying, stop := f.whilePaused(ctx, request, lastWrite)
	defer stop()
	if err = f.checkTargetWritable(verifying); err == nil {
		err = f.verifyItems(verifying, request, sourceTTL, next)
	}
	switch f.verifyBlocker = ""; {
	case errors.Is(context.Cause(verifying), errWritten):
		err = errWritten
	case err != nil && verifying.Err() != nil:
		f.locked(func() { err = errors.New(f.state.Blocker) })
	case err != nil:
		f.verifyBlocker = err.Error()
	case time.Since(began) > quickScan: // the settings and the target's shards may have changed
		checked := next
		if next, _, err = f.prepareRollback(ctx, request); err == nil {
			next.Verified, next.SourceHasMore = checked.Verified, checked.SourceHasMore
		}
	}
	return next, err
}

// checkTargetWritable notices a target that has become read-only since the copy's last write.
func (f *follower) checkTargetWritable(ctx context.Context) error {
	f.locked(func() { f.state.Blocker = cmp.Or(f.verifyBlocker, "the target has not accepted a test write yet") })
	if err := f.Target.checkWritable(ctx, f.TargetTable, f.keys); err != nil {
		return fmt.Errorf("the target does not accept writes: %w", err)
	}
	return nil
}

// prepareRollback is prepareCutover without the checks of writes and items.
func (f *follower) prepareRollback(ctx context.Context, request cutoverRequest) (_ *checkpoint, sourceTTL string, _ error) {
	next, err := f.opposite(ctx)
	if errors.Is(err, errGap) {
		return nil, "", err
	} else if err != nil {
		return nil, "", fmt.Errorf("the way back cannot be prepared: %w", err)
	}
	source, target, all, err := f.checkSettings(ctx)
	if err != nil {
		return nil, "", err
	}
	all = all.accept(strings.Fields(request.Accept))
	next.Settings = drift{Checked: time.Now(), Differences: all, Intended: diffSettings(target, source)}
	f.locked(func() { next.Settings.Intended = append(next.Settings.Intended, f.policiesBack...) })
	next.Settings.noteTTL(source.ttl)
	if err := all.err(); err != nil {
		return nil, "", err
	}
	next.SourceHasMore = !f.state.ownsTarget()
	next.Exclusive = !f.state.SourceHasMore && !slices.ContainsFunc(all, func(d difference) bool { return d.Kind == kindFormerTTL })
	return next, source.ttl, nil
}

// whilePaused returns a context that ends once the request has expired or is withdrawn, or with
// errWritten at the first write after lastWrite.
func (f *follower) whilePaused(ctx context.Context, request cutoverRequest, lastWrite time.Time) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for loop.Sleep(ctx, requestInterval) {
			f.locked(func() {
				if pending, err := f.pendingRequestLocked(); err != nil || pending != request {
					cancel(err)
				} else if !f.lastWrite.Equal(lastWrite) {
					cancel(errWritten)
				}
			})
		}
	})
	return ctx, func() { cancel(nil); wg.Wait() }
}

// opposite returns the checkpoint of the way back, which starts after this copy's writes. It replaces this
// copy's checkpoint, so the two directions never run together and cannot form a loop.
func (f *follower) opposite(ctx context.Context) (*checkpoint, error) {
	target, err := f.checkTables(ctx)
	if err != nil {
		return nil, err
	}
	next := &checkpoint{
		Version: followVersion, Route: f.reversed().route(), SourceID: f.state.TargetID, TargetID: f.state.SourceID,
		Segments: []cursor{{Done: true}}, Scanned: true, Completed: f.state.Route, path: f.state.path,
	}
	if arn := target.streamARN(); arn != "" {
		next.Stream, err = f.Target.streamEnd(ctx, arn)
	}
	return next, err
}
