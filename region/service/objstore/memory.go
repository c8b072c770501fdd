package objstore

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/tidwall/btree"
)

// Op names an operation of a Store.
type Op string

// The operations. OpPutDone is seen only by a Fault, after the object was stored: failing it
// simulates a lost response.
const (
	OpPut     Op = "put"
	OpGet     Op = "get"
	OpList    Op = "list"
	OpDelete  Op = "delete"
	OpPutDone Op = "put-done"
)

// Fault runs before each operation of a Memory. It may block until ctx ends, or fail the operation.
type Fault func(ctx context.Context, op Op, key string) error

// Memory is a Store in memory. As Config.Backend it is laid out like a folder: a request's
// object is at "bucket/key", and the archive is under ArchivePrefix.
type Memory struct {
	mu      sync.Mutex
	objects btree.Map[string, memoryObject]
	puts    int
	fault   Fault
}

type memoryObject struct {
	data     []byte
	modified time.Time
	tag      string
}

// NewMemory returns an empty store.
func NewMemory() *Memory { return &Memory{} }

// SetFault injects a fault; nil removes it.
func (m *Memory) SetFault(f Fault) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fault = f
}

func (m *Memory) inject(ctx context.Context, op Op, key string) error {
	m.mu.Lock()
	fault := m.fault
	m.mu.Unlock()
	if fault == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	return fault(ctx, op, key)
}

// Put implements Store.
func (m *Memory) Put(ctx context.Context, key string, body io.ReadSeeker) error {
	if err := m.inject(ctx, OpPut, key); err != nil {
		return err
	}
	size, err := rewind(body)
	if err != nil {
		return err
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(body, data); err != nil {
		return err
	}
	m.mu.Lock()
	m.puts++
	m.objects.Set(key, memoryObject{data, time.Now(), strconv.Itoa(m.puts)})
	m.mu.Unlock()
	return m.inject(ctx, OpPutDone, key)
}

// Get implements Store.
func (m *Memory) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	if err := m.inject(ctx, OpGet, key); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	o, ok := m.objects.Get(key)
	if !ok {
		return nil, fmt.Errorf("%w: %s", ErrNotFound, key)
	}
	if err := matchVersion(ctx, key, o.tag); err != nil {
		return nil, err
	}
	if length < 0 {
		length = int64(len(o.data))
	}
	return io.NopCloser(io.NewSectionReader(bytes.NewReader(o.data), offset, length)), nil
}

// List implements Store.
func (m *Memory) List(ctx context.Context, prefix, after string, limit int) (page []Object, err error) {
	if err := m.inject(ctx, OpList, prefix); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.objects.Ascend(max(prefix, after+"\x00"), func(key string, o memoryObject) bool {
		if !strings.HasPrefix(key, prefix) {
			return false
		}
		page = append(page, Object{key, int64(len(o.data)), o.modified})
		return len(page) < limit
	})
	return page, nil
}

// Delete implements Store.
func (m *Memory) Delete(ctx context.Context, key string) error {
	if err := m.inject(ctx, OpDelete, key); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.objects.Delete(key)
	return nil
}
