package objstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// openDirs holds the sorted entries of the directories in which a page of a folder's listing has
// ended. A directory can only be read as a whole, so without it All would take quadratic time.
type openDirs map[string][]string

type openDirsKey struct{}

// withOpenDirs returns the context for the successive pages of one listing.
func withOpenDirs(ctx context.Context) context.Context {
	return context.WithValue(ctx, openDirsKey{}, openDirs{})
}

func (f *folder) List(ctx context.Context, prefix, after string, limit int) ([]Object, error) {
	bucket, _, _ := strings.Cut(prefix, "/")
	open, ok := ctx.Value(openDirsKey{}).(openDirs)
	if !ok {
		open = openDirs{}
	}
	page, err := inBucket(ctx, f, prefix, false, func(root *os.Root, name string) ([]Object, error) {
		l := listing{root: root, open: open, bucket: bucket + "/", prefix: name, after: strings.TrimPrefix(after, bucket+"/"), limit: limit}
		dir, _ := path.Split(name)
		err := l.walk(ctx, dir)
		return l.page, err
	})
	switch {
	case !errors.Is(err, ErrNotFound):
		return page, err
	case bucket == reserved: // nothing has been archived yet
		return nil, nil
	}
	return nil, fmt.Errorf("%w: %s", ErrNoBucket, bucket)
}

// listing collects one page. It includes symbolic links, so that an import fails on them instead
// of silently omitting their data.
type listing struct {
	root                  *os.Root
	open                  openDirs
	bucket, prefix, after string
	limit                 int
	page                  []Object
}

func (l *listing) walk(ctx context.Context, dir string) error {
	names, err := l.entries(dir)
	if isMissing(err) {
		return nil
	}
	for _, name := range l.remaining(names) {
		if err = cmp.Or(err, ctx.Err()); err != nil || len(l.page) == l.limit {
			break
		}
		if strings.HasSuffix(name, "/") {
			err = l.walk(ctx, name)
		} else if info, statErr := l.root.Lstat(name); statErr == nil {
			l.page = append(l.page, Object{l.bucket + name, info.Size(), info.ModTime()})
		} else if !isMissing(statErr) {
			err = statErr
		}
	}
	if len(l.page) == l.limit {
		l.open[dir] = names
	} else {
		delete(l.open, dir)
	}
	return err
}

// entries returns the sorted entries of dir that have the prefix. Directories end with a slash,
// which sorts them as their keys sort.
func (l *listing) entries(dir string) (names []string, _ error) {
	if names, ok := l.open[dir]; ok {
		return names, nil
	}
	// Reading through the Root would stat every entry. The names are only hints: walk resolves each
	// within the Root.
	entries, err := os.ReadDir(filepath.Join(l.root.Name(), dir))
	for _, e := range entries {
		name := dir + e.Name()
		if e.IsDir() {
			name += "/"
		}
		if e.Name() != tempDir && strings.HasPrefix(name, l.prefix) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, err
}

// remaining skips the entries that hold no key after l.after.
func (l *listing) remaining(names []string) []string {
	i, found := slices.BinarySearch(names, l.after)
	if found {
		i++
	}
	if i > 0 && strings.HasSuffix(names[i-1], "/") && strings.HasPrefix(l.after, names[i-1]) {
		i--
	}
	return names[i:]
}
