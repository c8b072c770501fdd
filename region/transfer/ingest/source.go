package ingest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// Small objects are downloaded ahead, since their time is mostly the store's latency.
const (
	prefetchObjects = 32
	prefetchBytes   = 1 << 20
)

func changed(key string) error {
	return job.Fail(CodeObjectChanged, fmt.Errorf("the object %s was changed or deleted while the job was running", key))
}

// source reads a batch's objects in order.
type source struct {
	*batch
	bucket objstore.Store
	prefix string

	ctx      context.Context
	cancel   context.CancelFunc
	fetching sync.WaitGroup
	// ahead holds the downloads of consecutive objects, from the next one to be opened.
	ahead      []chan download
	aheadBytes int64
}

type download struct {
	data []byte
	err  error
}

func newSource(ctx context.Context, bucket objstore.Store, prefix string, b *batch) *source {
	s := &source{batch: b, bucket: bucket, prefix: prefix}
	s.ctx, s.cancel = context.WithCancel(objstore.WithRetries(ctx, job.Pace))
	return s
}

func (s *source) close() {
	s.cancel()
	s.fetching.Wait()
}

func (s *source) key(i int) string { return s.prefix + s.Objects[i].Name }

func (s *source) stream(i int) *body {
	return &body{ctx: s.ctx, bucket: s.bucket, key: s.key(i), size: s.Objects[i].Size}
}

// open returns the content of an object. Successive calls must name successive objects.
func (s *source) open(i int) *body {
	for next := i + len(s.ahead); next < len(s.Objects) && len(s.ahead) < prefetchObjects; next++ {
		if s.aheadBytes+s.Objects[next].Size > prefetchBytes {
			break
		}
		s.prefetch(s.stream(next))
	}
	b := s.stream(i)
	if len(s.ahead) > 0 {
		d := <-s.ahead[0]
		s.ahead, s.aheadBytes = s.ahead[1:], s.aheadBytes-b.size
		b.content, b.err = io.NopCloser(bytes.NewReader(d.data)), d.err
	}
	return b
}

func (s *source) prefetch(b *body) {
	result := make(chan download, 1)
	s.ahead, s.aheadBytes = append(s.ahead, result), s.aheadBytes+b.size
	s.fetching.Go(func() {
		defer b.close()
		data := bytes.NewBuffer(make([]byte, 0, b.size+bytes.MinRead))
		_, err := data.ReadFrom(b)
		result <- download{data.Bytes(), err}
	})
}

// verify lists the batch's objects again, once they have been read.
func (s *source) verify(ctx context.Context) error {
	const slack = 100 // for objects that were added since
	ctx = objstore.WithRetries(ctx, job.Pace)
	unseen := make(map[object]bool, len(s.Objects))
	for _, o := range s.Objects {
		unseen[o] = true
	}
	for after := s.After; len(unseen) > 0; {
		limit := len(unseen) + slack
		page, err := s.bucket.List(ctx, s.prefix, after, limit)
		if err != nil {
			return err
		}
		for _, listed := range page {
			delete(unseen, objectOf(listed, s.prefix))
			after = listed.Key
		}
		if len(page) < limit {
			break
		}
	}
	for i, o := range s.Objects {
		if unseen[o] {
			return changed(s.key(i))
		}
	}
	return nil
}

// body reads one object, and fails unless it has the planned size.
type body struct {
	ctx    context.Context
	bucket objstore.Store
	key    string
	size   int64

	content io.ReadCloser
	offset  int64
	err     error
}

func (b *body) Read(p []byte) (n int, _ error) {
	for n == 0 && b.err == nil && len(p) > 0 {
		n, b.err = b.read(p)
	}
	return n, b.err
}

func (b *body) read(p []byte) (int, error) {
	if b.content == nil {
		content, err := b.bucket.Get(b.ctx, b.key, 0, -1)
		if err != nil {
			return 0, b.explain(err)
		}
		b.content = content
	}
	n, err := b.content.Read(p)
	b.offset += int64(n)
	switch {
	case b.offset > b.size, err == io.EOF && b.offset < b.size:
		return 0, changed(b.key)
	case err == nil, err == io.EOF:
		return n, err
	}
	return n, b.explain(err)
}

func (b *body) explain(err error) error {
	if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrReplaced) {
		return changed(b.key)
	}
	return fmt.Errorf("read %s: %w", b.key, err)
}

func (b *body) close() {
	if b.content != nil {
		_ = b.content.Close() // nothing was written
		b.content = nil
	}
}
