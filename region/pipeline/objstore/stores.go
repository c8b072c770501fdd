package objstore

// ArchivePrefix is where the archive lies in a folder, or under an S3 prefix.
const ArchivePrefix = "_roundtable/archive/"

// Config selects an object store.
type Config struct {
	// Backend is used like a folder.
	Backend Store
	// Buckets lists what requests may name.
	Buckets []string
}

// BucketOptions are a request's settings for its bucket.
type BucketOptions struct{ Owner, SSEAlgorithm, KMSKeyID string }

// Stores gives access to the archive and to the buckets of requests.
type Stores struct{ root Store }

// Open returns nil if c names no store.
func Open(c Config) (*Stores, error) {
	if c.Backend == nil {
		return nil, nil
	}
	return Over(c.Backend), nil
}

// Over uses a store like a folder, with all buckets allowed.
func Over(s Store) *Stores { return &Stores{s} }

// Archive is the store of backups.
func (s *Stores) Archive() Store { return prefixed{s.root, ArchivePrefix} }

// Bucket returns the bucket that a request names.
func (s *Stores) Bucket(name, prefix string, o BucketOptions) (Store, error) {
	if s == nil {
		return nil, ErrNotConfigured
	}
	return prefixed{s.root, name + "/"}, checkPrefix(prefix)
}
