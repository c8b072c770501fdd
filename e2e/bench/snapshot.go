package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// snapshot: a snapshot of 2 GB moves at 100 MB/s or half the disk's sequential rate, and resumes
// after kill -9 of the receiver.

const (
	snapshotItems     = 1_000_000
	snapshotItemBytes = 2000
	// throttledTransfer is how long the transfer that is killed halfway would take. At any scale,
	// its first half includes one of the receiver's regular checkpoints.
	throttledTransfer = 30 * time.Second
	// logCutTime covers two checkpoints and two checks for log compaction on the leader.
	logCutTime      = 10 * time.Second
	transferTimeout = 5 * time.Minute
)

func durationOfSnapshot(l *lab) time.Duration { return time.Minute + l.scaled(3*time.Minute) }

func measureSnapshot(ctx context.Context, l *lab) error {
	r, err := l.region(ctx, 3, "--partitions=1", noLoadSplits,
		"--trailing-logs=32", "--snapshot-threshold=32", "--snapshot-interval=1s", "--checkpoint-every=3s")
	if err != nil {
		return err
	}
	all := endpointsOf(r)
	if err := all.createTable(ctx, table, hashed); err != nil {
		return err
	}
	items := l.scaledCount(snapshotItems)
	b := &snapshotBench{
		senders:  &server.Region{Name: r.Name, Nodes: r.Nodes[:2]},
		receiver: &server.Region{Name: r.Name, Nodes: r.Nodes[2:]},
		payload:  float64(items * snapshotItemBytes),
	}
	b.receiver.AddArguments("--checkpoint-every=0") // the default
	if err := b.leaveBehind(ctx, l, items); err != nil {
		return err
	}
	l.progress.say("measure the disk")
	disk, err := sequentialRate(l.dir, int(b.payload/2))
	if err != nil {
		return err
	}
	l.progress.say("transfer a snapshot")
	size, took, err := b.transfer(ctx)
	if err != nil {
		return err
	}
	rate := []float64{size / took.Seconds() / 1e6}
	l.tell(
		l.noteScale(judge.Alone(l.goal, "transfer of a snapshot of 2 GB", "MB/s", rate, judge.AtLeast(min(100, disk/2e6)))),
		l.noteScale(judge.Beside(l.goal, "transfer of a snapshot of 2 GB", "MB/s", rate, "sequential writes", []float64{disk / 1e6}, judge.Target{})),
	)
	if err := b.leaveBehind(ctx, l, 0); err != nil {
		return err
	}
	l.progress.say("transfer a snapshot, and kill its receiver halfway")
	sent, err := b.killedTransfer(ctx, size)
	if err != nil {
		return err
	}
	twice := []float64{100 * max(0, sent-size) / size}
	l.tell(l.noteScale(judge.Alone(l.goal, "bytes sent twice after kill -9 of the receiver", "%", twice, judge.Below(20))))
	return nil
}

// snapshotBench is a region of two nodes that stay up and one that falls behind.
type snapshotBench struct {
	senders, receiver *server.Region
	// payload is the size of all values, which is a little less than that of a snapshot.
	payload float64
}

// leaveBehind kills the receiver, writes items, and waits until the log no longer reaches it.
func (b *snapshotBench) leaveBehind(ctx context.Context, l *lab, items int) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Minute)
	defer cancel()
	if err := b.receiver.Kill(); err != nil {
		return err
	}
	e := endpointsOf(b.senders)
	client := e.items(0)
	put := func() (bool, error) { return client.put(ctx, "marker", "v") == nil, nil }
	for range 100 { // more entries than the log keeps
		if err := awaitSnapshotStep(ctx, "a put without the receiver", put); err != nil {
			return err
		}
	}
	err := e.fill(ctx, l, items, func(i int) string {
		return fmt.Sprintf(`{"pk":{"S":%q},"v":{"S":%q}}`, peer.Key(uint64(i)), fixedValue(i, snapshotItemBytes))
	})
	if err != nil {
		return err
	}
	duty.Sleep(ctx, logCutTime)
	return ctx.Err()
}

// transfer starts the receiver, and measures from the first byte sent until the snapshot is installed.
func (b *snapshotBench) transfer(ctx context.Context) (bytes float64, took time.Duration, err error) {
	before, err := b.sent(ctx)
	if err != nil {
		return 0, 0, err
	}
	if err := b.receiver.Launch(); err != nil {
		return 0, 0, err
	}
	var begun time.Time
	err = awaitSnapshotStep(ctx, "the start of the transfer", func() (bool, error) {
		begun = time.Now()
		sent, err := b.sent(ctx)
		return sent > before, err
	})
	if err != nil {
		return 0, 0, err
	}
	bytes, err = b.awaitInstalled(ctx, before)
	return bytes, time.Since(begun), err
}

// killedTransfer returns how many bytes it takes to deliver a snapshot whose receiver is killed halfway.
func (b *snapshotBench) killedTransfer(ctx context.Context, size float64) (bytes float64, err error) {
	before, err := b.sent(ctx)
	if err != nil {
		return 0, err
	}
	b.receiver.AddArguments(fmt.Sprintf("--snapshot-bandwidth=%.3fKB", size/throttledTransfer.Seconds()/1e3))
	if err := b.receiver.Launch(); err != nil {
		return 0, err
	}
	err = awaitSnapshotStep(ctx, "half of the transfer", func() (bool, error) {
		return b.received(ctx, "received_bytes") >= size/2, b.receiver.Ended()
	})
	if err := errors.Join(err, b.receiver.Kill()); err != nil {
		return 0, err
	}
	b.receiver.AddArguments("--snapshot-bandwidth=none")
	if err := b.receiver.Launch(); err != nil {
		return 0, err
	}
	if bytes, err = b.awaitInstalled(ctx, before); err == nil && b.received(ctx, "resumed") == 0 {
		err = errors.New("the transfer started over instead of resuming")
	}
	return bytes, err
}

// awaitInstalled waits for the table's snapshot, and returns the bytes sent beyond before.
func (b *snapshotBench) awaitInstalled(ctx context.Context, before float64) (bytes float64, err error) {
	var others float64 // snapshots of the catalog and the system table
	err = awaitSnapshotStep(ctx, "the installation", func() (bool, error) {
		duty.Sleep(ctx, 400*time.Millisecond) // frequent scrapes would take a tenth of the CPU time
		installed := b.received(ctx, "installed")
		sent, err := b.sent(ctx)
		if bytes = sent - before; bytes < b.payload {
			others = installed
		}
		return installed > others, errors.Join(err, b.receiver.Ended())
	})
	return bytes, err
}

func (b *snapshotBench) sent(ctx context.Context) (sum float64, err error) {
	for _, n := range b.senders.Nodes {
		bytes, err := snapshotCounter(ctx, n, "sent_bytes")
		if err != nil {
			return 0, err
		}
		sum += bytes
	}
	return sum, nil
}

// received reads a counter of the receiver. It is 0 while the node is starting.
func (b *snapshotBench) received(ctx context.Context, name string) float64 {
	value, _ := snapshotCounter(ctx, b.receiver.Nodes[0], name)
	return value
}

func snapshotCounter(ctx context.Context, n *server.Node, name string) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	return n.Metric(ctx, "roundtable_snapshot_"+name+"_total")
}

func awaitSnapshotStep(ctx context.Context, what string, done func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	if err := duty.Poll(ctx, 100*time.Millisecond, done); err != nil {
		return fmt.Errorf("wait for %s: %w", what, err)
	}
	return nil
}

// sequentialRate writes and syncs a file, and returns the bytes per second.
func sequentialRate(dir string, size int) (rate float64, err error) {
	f, err := os.Create(filepath.Join(dir, "sequential"))
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	block := make([]byte, 1<<20)
	rand.Read(block)
	begun, written := time.Now(), 0
	for ; written < size; written += len(block) {
		if _, err := f.Write(block); err != nil {
			return 0, err
		}
	}
	err = f.Sync()
	return float64(written) / time.Since(begun).Seconds(), err
}
