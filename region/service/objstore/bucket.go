package objstore

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

const anyBucket = "*"

var bucketName = regexp.MustCompile(`^[a-zA-Z0-9][\w.-]*$`)

func checkBucket(name string) error {
	if len(name) > 255 || !bucketName.MatchString(name) {
		return fmt.Errorf("%w: %.100q is not a bucket name", ErrInvalid, name)
	}
	return nil
}

func parseAllowed(entries []string) (allowed []location, err error) {
	for _, entry := range entries {
		entry = strings.TrimPrefix(strings.TrimSpace(entry), "s3://")
		l := location{bucket: anyBucket}
		if entry != anyBucket {
			if l, err = parseLocation(entry); err != nil || strings.Contains(entry, "*") {
				return nil, fmt.Errorf("--object-store-buckets: %q must be bucket, bucket/prefix or *", entry)
			}
		}
		allowed = append(allowed, l)
	}
	return allowed, nil
}

// BucketOptions are a request's settings for its bucket.
type BucketOptions struct {
	// Owner is the account that must own the bucket. A folder ignores it.
	Owner string
	// SSEAlgorithm is "AES256", "KMS", or empty for the bucket's default. A folder encrypts
	// nothing, so it refuses both.
	SSEAlgorithm string
	KMSKeyID     string
}

// Bucket returns the bucket that a request names, if the request may use prefix in it. It does no
// I/O and accepts a nil receiver. The result takes full keys, and checks each of them again.
func (s *Stores) Bucket(name, prefix string, o BucketOptions) (Store, error) {
	if s == nil {
		return nil, ErrNotConfigured
	}
	if err := cmp.Or(checkBucket(name), checkPrefix(prefix)); err != nil {
		return nil, err
	}
	var raw Store = prefixed{s.root, name + "/"}
	if s.s3 != nil {
		raw = s3Bucket{s.s3, name, o}
	} else if o.SSEAlgorithm == "KMS" || o.KMSKeyID != "" {
		return nil, fmt.Errorf("%w: the object store is a folder, which cannot encrypt with a KMS key", ErrInvalid)
	} else if o.SSEAlgorithm != "" && s.plaintext {
		return nil, fmt.Errorf("%w: the object store is a folder, which cannot encrypt: omit S3SseAlgorithm to write plaintext, or give the nodes an s3:// --object-store", ErrInvalid)
	}
	b := &requestBucket{name: name, store: resuming{monitored{timed{raw, s.timeout}, s.monitor, s.shared, areaRequest}}}
	for _, l := range s.allowed {
		if l.bucket == name || l.bucket == anyBucket {
			b.allowed = append(b.allowed, l.prefix)
		}
	}
	if strings.EqualFold(name, s.bucket) {
		b.archive = s.prefix
	}
	if err := b.authorize(prefix + "/"); err != nil {
		return nil, err
	}
	return b, nil
}

// CheckExport fails if a request may not have the node copy a table's items to a bucket. It accepts a nil receiver.
func (s *Stores) CheckExport() error {
	if s != nil && s.refusesExports {
		return fmt.Errorf("%w: the nodes encrypt their data, but the object store is a folder, which would hold the items as plaintext: "+
			"give the nodes an s3:// --object-store, or set --plaintext-exports if the folder is protected otherwise", ErrInvalid)
	}
	return nil
}

// requestBucket confines a request to the allowed prefixes of a bucket, less the archive.
type requestBucket struct {
	store   Store
	name    string
	allowed []string
	archive string // the operator's prefix, if it is in this bucket
}

// hiddenPrefix returns the start of key that makes it Roundtable's own, or "".
func (b *requestBucket) hiddenPrefix(key string) string {
	if b.archive != "" && strings.HasPrefix(key, b.archive) {
		return b.archive
	}
	end := 0
	for segment := range strings.SplitAfterSeq(key, "/") {
		end += len(segment)
		// Some file systems ignore case.
		if strings.EqualFold(segment, reserved+"/") || strings.EqualFold(segment, tempDir+"/") {
			return key[:end]
		}
	}
	return ""
}

func (b *requestBucket) authorize(key string) error {
	if !slices.ContainsFunc(b.allowed, func(prefix string) bool { return strings.HasPrefix(key, prefix) }) {
		return fmt.Errorf("%w: %s is not allowed by --object-store-buckets", ErrDenied, strings.TrimRight(b.name+"/"+key, "/"))
	}
	if hidden := b.hiddenPrefix(key + "/"); hidden != "" {
		return fmt.Errorf("%w: %s/%s is reserved for the backup archive", ErrDenied, b.name, hidden)
	}
	return nil
}

func (b *requestBucket) Put(ctx context.Context, key string, body io.ReadSeeker) error {
	if err := b.authorize(key); err != nil {
		return err
	}
	return b.store.Put(ctx, key, body)
}

func (b *requestBucket) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	if err := b.authorize(key); err != nil {
		return nil, err
	}
	return b.store.Get(ctx, key, offset, length)
}

func (b *requestBucket) Delete(ctx context.Context, key string) error {
	if err := b.authorize(key); err != nil {
		return err
	}
	return b.store.Delete(ctx, key)
}

func (b *requestBucket) List(ctx context.Context, prefix, after string, limit int) (visible []Object, err error) {
	if b.authorize(prefix) != nil {
		prefix += "/" // "team" must not match "team2/" where only "team/" is allowed
	}
	if err := b.authorize(prefix); err != nil {
		return nil, err
	}
	for len(visible) < limit {
		want := limit - len(visible)
		page, err := b.store.List(ctx, prefix, after, want)
		if err != nil {
			return nil, err
		}
		for _, o := range page {
			if hidden := b.hiddenPrefix(o.Key); hidden != "" {
				after = max(o.Key, hidden+string(utf8.MaxRune)) // skip the rest of the archive
			} else {
				visible, after = append(visible, o), o.Key
			}
		}
		if len(page) < want {
			break
		}
	}
	return visible, nil
}
