package objstoretest

import (
	"context"
	"errors"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// Flaky disturbs the downloads of some objects, and counts the bytes that it delivers of each.
// It refuses every third request, breaks each response after BreakAfter bytes, and is down for a
// minute from the tenth request.
type Flaky struct {
	objstore.Store
	// Matches selects the keys to disturb.
	Matches    func(key string) bool
	BreakAfter int64

	mu        sync.Mutex
	requests  int
	downUntil time.Time
	delivered map[string]int64
}

var errFlaky = errors.New("connection reset")

// Get implements objstore.Store.
func (f *Flaky) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	if !f.Matches(key) {
		return f.Store.Get(ctx, key, offset, length)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.requests++; f.requests == 10 {
		f.downUntil = time.Now().Add(time.Minute)
	}
	if f.requests%3 == 0 || time.Now().Before(f.downUntil) {
		return nil, errFlaky
	}
	body, err := f.Store.Get(ctx, key, offset, length)
	if err != nil {
		return nil, err
	}
	return &flakyBody{body, f, key, f.BreakAfter}, nil
}

// CheckReadOnce fails the test unless at least so many objects were read, and no byte twice.
func (f *Flaky) CheckReadOnce(t *testing.T, objects int) {
	t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.delivered) < objects || f.downUntil.IsZero() {
		t.Errorf("%d requests read %d objects, want at least %d and an outage", f.requests, len(f.delivered), objects)
	}
	for key, delivered := range f.delivered {
		data, err := objstore.GetBytes(t.Context(), f.Store, key, 1<<30)
		if check(t, err); delivered != int64(len(data)) {
			t.Errorf("%s has %d bytes, but %d were downloaded", key, len(data), delivered)
		}
	}
}

type flakyBody struct {
	io.ReadCloser
	store *Flaky
	key   string
	left  int64
}

func (b *flakyBody) Read(p []byte) (int, error) {
	if b.left == 0 {
		return 0, errFlaky
	}
	n, err := b.ReadCloser.Read(p[:min(int64(len(p)), b.left)])
	b.left -= int64(n)
	b.store.mu.Lock()
	defer b.store.mu.Unlock()
	if b.store.delivered == nil {
		b.store.delivered = map[string]int64{}
	}
	b.store.delivered[b.key] += int64(n)
	return n, err
}
