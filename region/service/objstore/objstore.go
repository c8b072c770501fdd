// Package objstore stores immutable objects in S3, a folder or memory.
//
// Stores divides a backend into the archive, which only Roundtable itself uses, and the buckets
// that requests may name. The package knows nothing of what the objects contain.
package objstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Store is a set of objects with slash-separated keys. It is safe for concurrent use.
type Store interface {
	// Put stores all of body, from its start, replacing any object of that key. It is atomic, and
	// durable once it returns nil. After an error the object may or may not exist. S3 accepts
	// at most 5 GiB.
	Put(ctx context.Context, key string, body io.ReadSeeker) error
	// Get streams up to length bytes from offset; a negative length reads to the end. A range
	// beyond the end is empty. ctx must outlive the reader.
	Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error)
	// List returns, in key order, up to limit objects whose keys start with prefix and follow
	// after. limit must be positive. A shorter page is the last. The order is by bytes, except
	// that some S3 servers sort the slash first.
	List(ctx context.Context, prefix, after string, limit int) ([]Object, error)
	// Delete removes an object. A missing object is not an error.
	Delete(ctx context.Context, key string) error
}

// Object describes a stored object.
type Object struct {
	Key      string
	Size     int64
	Modified time.Time // by the store's clock
}

// Errors that a retry does not fix. See Permanent.
var (
	ErrNotFound      = errors.New("object not found")
	ErrNoBucket      = errors.New("bucket does not exist")
	ErrDenied        = errors.New("access denied")
	ErrInvalid       = errors.New("invalid object store request")
	ErrNotConfigured = errors.New("no object store is configured: start every node with --object-store")
)

// Permanent reports whether the store refused a request, as opposed to being down, slow or full.
func Permanent(err error) bool {
	return errors.Is(err, ErrNotFound) || errors.Is(err, ErrNoBucket) || errors.Is(err, ErrDenied) ||
		errors.Is(err, ErrInvalid) || errors.Is(err, ErrNotConfigured)
}

const (
	maxKeyBytes = 1024 // S3's limit
	pageSize    = 1000
)

// PutBytes stores data under key.
func PutBytes(ctx context.Context, s Store, key string, data []byte) error {
	return s.Put(ctx, key, bytes.NewReader(data))
}

// GetBytes reads a whole object. One of more than limit bytes gives ErrInvalid.
func GetBytes(ctx context.Context, s Store, key string, limit int64) ([]byte, error) {
	r, err := s.Get(ctx, key, 0, -1)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	data, err := io.ReadAll(io.LimitReader(r, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > limit {
		return nil, fmt.Errorf("%w: %s is larger than %d bytes", ErrInvalid, key, limit)
	}
	return data, nil
}

// All iterates over the objects under prefix in key order. An error ends the sequence. Objects
// that are created meanwhile may be omitted.
func All(ctx context.Context, s Store, prefix string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		ctx := withOpenDirs(ctx)
		for after := ""; ; {
			page, err := s.List(ctx, prefix, after, pageSize)
			if err != nil {
				yield(Object{}, err)
				return
			}
			for _, o := range page {
				if !yield(o, nil) {
					return
				}
				after = o.Key
			}
			if len(page) < pageSize {
				return
			}
		}
	}
}

// CheckKey refuses keys that a file system, proxy or S3 server could resolve to another key.
func CheckKey(key string) error {
	if !validKey(key) {
		return invalidKey(key)
	}
	return nil
}

// checkPrefix is CheckKey for the start of a key.
func checkPrefix(prefix string) error {
	if !validKey(prefix+"x") || strings.HasSuffix("/"+prefix, "/..") {
		return invalidKey(prefix)
	}
	return nil
}

func validKey(key string) bool {
	for segment := range strings.SplitSeq(key, "/") {
		if segment == "" || segment == "." || segment == ".." {
			return false
		}
	}
	return len(key) <= maxKeyBytes && utf8.ValidString(key) &&
		!strings.ContainsFunc(key, func(r rune) bool { return r == '\\' || unicode.IsControl(r) })
}

func invalidKey(key string) error {
	return fmt.Errorf(`%w: key %.100q must be UTF-8 of at most %d bytes, with no backslash or control character, and no empty, "." or ".." segment`,
		ErrInvalid, key, maxKeyBytes)
}

// rewind seeks to the start of body and returns its size.
func rewind(body io.Seeker) (int64, error) {
	size, err := body.Seek(0, io.SeekEnd)
	if err == nil {
		_, err = body.Seek(0, io.SeekStart)
	}
	return size, err
}

// prefixed is the part of a store under a prefix.
type prefixed struct {
	store  Store
	prefix string
}

func (p prefixed) Put(ctx context.Context, key string, body io.ReadSeeker) error {
	return p.store.Put(ctx, p.prefix+key, body)
}

func (p prefixed) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	return p.store.Get(ctx, p.prefix+key, offset, length)
}

func (p prefixed) List(ctx context.Context, prefix, after string, limit int) ([]Object, error) {
	if after != "" {
		after = p.prefix + after
	}
	page, err := p.store.List(ctx, p.prefix+prefix, after, limit)
	for i := range page {
		page[i].Key = strings.TrimPrefix(page[i].Key, p.prefix)
	}
	return page, err
}

func (p prefixed) Delete(ctx context.Context, key string) error {
	return p.store.Delete(ctx, p.prefix+key)
}
