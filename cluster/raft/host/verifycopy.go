package host

import (
	"context"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// verificationLifetime is how long successful reads count after the last one has ended. They expire together,
// because a repair needs all partitions of a file confirmed at once, however long it takes to read them.
const verificationLifetime = 10 * time.Minute

// copyVerifier reads whole local copies for nodes that are about to discard theirs. That no damage is
// known proves nothing: this node may never have read the file, or may have restarted since.
type copyVerifier struct {
	tasks taskGroup
	// slot admits one read at a time. Reads are not paced, because a repair waits for them.
	slot chan struct{}

	mu     sync.Mutex
	latest map[cluster.GroupID]verification
	// reading counts the reads that wait or run, and succeeded is when the last successful one ended.
	reading   int
	succeeded time.Time
}

// verification is a read that has succeeded, or is under way if began is zero.
type verification struct {
	keyspace layout.Keyspace
	began    time.Time
}

func newCopyVerifier() *copyVerifier {
	v := &copyVerifier{slot: make(chan struct{}, 1), latest: map[cluster.GroupID]verification{}}
	v.tasks.init()
	return v
}

func (v *copyVerifier) close() {
	v.mu.Lock() // no read starts from now on
	v.tasks.cancel()
	v.mu.Unlock()
	v.tasks.close()
}

// verified reports whether a read of the whole partition has begun since the given time, and succeeded.
// If not, it starts one. It does not block.
func (v *copyVerifier) verified(id cluster.GroupID, p *machine.Partition, since time.Time) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.reading == 0 && time.Since(v.succeeded) > verificationLifetime {
		clear(v.latest)
	}
	switch last, ok := v.latest[id]; {
	case ok && last.began.IsZero(), v.tasks.ctx.Err() != nil:
		return false
	case ok && last.keyspace == p.Keyspace() && !last.began.Before(since):
		return true
	}
	began := time.Now()
	v.latest[id] = verification{}
	v.reading++
	v.tasks.wg.Go(func() {
		err := v.read(v.tasks.ctx, p)
		v.mu.Lock()
		defer v.mu.Unlock()
		v.reading--
		if delete(v.latest, id); err == nil {
			v.latest[id], v.succeeded = verification{p.Keyspace(), began}, time.Now()
		}
	})
	return false
}

// read reads what a snapshot would send. The engine reports any damage that it meets to this node's repair.
func (v *copyVerifier) read(ctx context.Context, p *machine.Partition) error {
	select {
	case v.slot <- struct{}{}:
		defer func() { <-v.slot }()
	case <-ctx.Done():
		return ctx.Err()
	}
	snapshot, err := p.Snapshot()
	if err != nil {
		return err
	}
	defer snapshot.Close()
	_, mismatch, err := machine.HashAndCheck(snapshot, ctx.Err)
	if err != nil {
		return err
	}
	if mismatch != nil {
		p.SetCountMismatch(mismatch) // the integrity checker has the peer rebuilt
	}
	return p.CheckCopyable()
}
