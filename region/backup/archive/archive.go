// Package archive stores snapshots and changes of tables in an object store, and reads back a
// table's state at any time. It needs only the store and the operator's keys, not a cluster.
//
// Objects are written once, under unique names. Nothing relies on conditional puts.
// See docs/design/archive.md.
package archive

import (
	"cmp"
	"context"
	"crypto/rand"
	"net/url"
	"path"
	"strings"

	"golang.org/x/sync/semaphore"

	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// BlockBytes is the uncompressed size at which a segment or snapshot chunk ends.
const BlockBytes = 4 << 20

// Config configures an Archive.
type Config struct {
	// Account is recorded in each manifest that has none.
	Account string
	// Store is rooted at the archive.
	Store objstore.Store
	// Keys are the operator's keys, newest first. Without keys, new objects are not encrypted.
	Keys []seal.Key
	// AcceptUnencrypted lets an archive with keys read what was written without any. See ErrUnencrypted.
	AcceptUnencrypted bool
	// ScratchDir holds spill files. The default is the system's temporary directory.
	ScratchDir string
	// MemoryBytes is the size of an iterator's sort buffer, 32 MiB by default. An iterator also
	// holds a few blocks.
	MemoryBytes int64
	// Pace, if set, is called every few milliseconds of reading. It may pause, and its error ends
	// the read. A node passes job.Pace, because an iterator can work for hours before it returns.
	Pace func(context.Context) error
}

// Archive reads and writes the archives of all regions in a store. It is safe for concurrent use.
type Archive struct {
	store       objstore.Store
	objects     *objectStore
	account     string
	scratchDir  string
	memoryBytes int64
	pace        func(context.Context) error
	onLoss      func(context.Context, Dir, string)
	// moveOf is nil without SetRegion.
	moveOf func(context.Context, Dir) (string, error)
	merges *semaphore.Weighted
	// blockBytes, pageRefs and minMerged are smaller in tests.
	blockBytes, pageRefs, minMerged int
}

// New returns an Archive. It does no I/O.
func New(c Config) *Archive {
	a := &Archive{
		store: c.Store, account: c.Account,
		scratchDir: c.ScratchDir, memoryBytes: cmp.Or(c.MemoryBytes, 32<<20),
		blockBytes: BlockBytes, pageRefs: 256, minMerged: defaultMinMerged, merges: semaphore.NewWeighted(maxMerges),
	}
	if a.pace = c.Pace; a.pace == nil {
		a.pace = context.Context.Err
	}
	a.objects = &objectStore{store: c.Store, zstd: newCompressor(), pace: a.pace, acceptUnencrypted: c.AcceptUnencrypted}
	a.objects.keys = newKeyring(a.objects, c.Keys)
	return a
}

// WithoutCachedKeys returns a copy that loads archive keys from the store again, as a new process would.
func (a *Archive) WithoutCachedKeys() *Archive {
	fresh, objects := *a, *a.objects
	objects.keys = newKeyring(&objects, a.objects.keys.keys)
	objects.keys.confirmed = a.objects.keys.confirmed
	fresh.objects = &objects
	return &fresh
}

// The top-level folders. They keep listings of metadata independent of the amount of data.
const (
	dataArea      = "data/"
	manifestArea  = "manifests/"
	commitArea    = "commits/"
	heartbeatArea = "heartbeats/"
	pinArea       = "pins/"
	garbageArea   = "garbage/"
	deletedArea   = "deleted/"
	overrideArea  = "overrides/"
	damageArea    = "damage/"
	suspectArea   = "suspects/"
	keyArea       = "keys/"
)

// String returns the directory's path below a top-level folder.
func (d Dir) String() string {
	return strings.Join([]string{escape(d.Region), escape(d.RegionID), escape(d.TableID), escape(d.Name)}, "/")
}

// in returns the prefix of the directory's objects in an area. The store rejects it if a field is empty.
func (d Dir) in(area string) string {
	if d.Move() != "" {
		return d.inBranch(area)
	}
	return area + d.String() + "/"
}

// filter returns the prefix of all directories that share d's leading non-empty fields.
func (d Dir) filter(area string) string {
	prefix, _, _ := strings.Cut(d.in(area)+"/", "//")
	return prefix + "/"
}

func parseDir(key string) (Dir, bool) {
	p := strings.Split(key, "/")
	if len(p) < 6 {
		return Dir{}, false
	}
	d := Dir{unescape(p[1]), unescape(p[2]), unescape(p[3]), unescape(p[4])}
	return d, strings.HasPrefix(key, d.in(p[0]+"/"))
}

func escape(s string) string { return url.QueryEscape(s) }

// unescape returns "" for text that escape cannot have produced.
func unescape(s string) string {
	s, _ = url.QueryUnescape(s)
	return s
}

// uniqueName returns 100 random bits as text.
func uniqueName() string { return strings.ToLower(rand.Text()[:20]) }

// hidden reports whether key is a hidden file, such as file managers leave in folders.
func hidden(key string) bool { return strings.HasPrefix(path.Base(key), ".") }

// listNames returns the keys under a prefix, without it.
func listNames(ctx context.Context, store objstore.Store, prefix string) ([]string, error) {
	var names []string
	for o, err := range objstore.All(ctx, store, prefix) {
		if err != nil {
			return nil, err
		}
		if !hidden(o.Key) {
			names = append(names, strings.TrimPrefix(o.Key, prefix))
		}
	}
	return names, nil
}

// listingAfter is a store whose listings skip the keys up to their prefix followed by start.
type listingAfter struct {
	objstore.Store
	start string
}

func (s listingAfter) List(ctx context.Context, prefix, after string, limit int) ([]objstore.Object, error) {
	if after == "" && s.start != "" {
		after = prefix + s.start
	}
	return s.Store.List(ctx, prefix, after, limit)
}
