package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/region/transfer/format"
)

// stdio is the path of standard input or output.
const stdio = "-"

// Export writes a table to a file.
type Export struct {
	Source      *Client
	Table, Path string
	// Format defaults to that of the extension, which also selects the compression.
	Format format.Format
	// Schema, if set, is a file for the table's definition, tags and resource policies. SkipPolicies omits the last.
	Schema       string
	SkipPolicies bool

	Force    bool
	Parallel int
	Stdout   io.Writer
	Console  Console
}

// Run scans the table. The file appears only once it is complete.
func (e Export) Run(ctx context.Context) error {
	f, compression, err := e.fileType()
	if err != nil {
		return err
	}
	schema, err := e.readSchema(ctx)
	if err != nil {
		return err
	}
	var count atomic.Int64
	write := func(file io.Writer) error {
		w, err := format.NewWriter(file, f, compression)
		if err != nil {
			return err
		}
		w.EscapeControls()
		if err := e.scan(ctx, w, &count); err != nil {
			return err
		}
		return w.Close()
	}
	if e.Path == stdio {
		err = write(e.Stdout)
	} else {
		err = WriteAtomically(e.Path, e.Force, func(f *os.File) error { return write(f) })
	}
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s already exists: use --force to replace it", e.Path)
	}
	if err == nil && schema != nil {
		err = e.writeSchema(schema)
	}
	if err == nil {
		e.Console.printf("exported %s from %s", countItems(count.Load()), e.Table)
	}
	if err == nil && e.Path != stdio { // where it would pass for an item
		e.Console.result(Result{"table": e.Table, "file": e.Path, "items": count.Load()})
	}
	return err
}

func (e Export) fileType() (format.Format, format.Compression, error) {
	name, compression := strings.ToLower(e.Path), format.None
	for _, c := range []format.Compression{format.Gzip, format.Zstd} {
		if rest, ok := strings.CutSuffix(name, c.Extension()); ok {
			name, compression = rest, c
		}
	}
	byExtension := map[string]format.Format{"": format.JSON, ".json": format.JSON, ".jsonl": format.JSON, ".ndjson": format.JSON, ".ion": format.Ion, ".csv": format.CSV}
	switch f := cmp.Or(e.Format, byExtension[filepath.Ext(name)]); f {
	case format.CSV:
		return "", "", errors.New("CSV would lose the attributes' types: export to .json or .ion")
	case "":
		return "", "", fmt.Errorf("%s: unknown extension: use .json or .ion, optionally with .gz or .zst, or pass --format", e.Path)
	default:
		return f, compression, nil
	}
}

func (e Export) scan(ctx context.Context, w *format.Writer, count *atomic.Int64) error {
	t, err := e.Source.describe(ctx, e.Table)
	if err != nil {
		return err
	}
	reads, _ := t.unitsAfter(0)
	defer e.Console.track("exporting", count, t.ItemCount, forecast{e.Source.readDemand(e.Table, reads)}, e.Source)()
	var mu sync.Mutex
	group, ctx := errgroup.WithContext(ctx)
	for segment := range e.Parallel {
		group.Go(func() error {
			for at := (cursor{}); !at.Done; {
				items, err := e.Source.scanPage(ctx, scanRequest{TableName: e.Table, Segment: segment, TotalSegments: e.Parallel}, &at)
				mu.Lock()
				for i := 0; i < len(items) && err == nil; i++ {
					err = w.Write(items[i])
				}
				mu.Unlock()
				if err != nil {
					return err
				}
				count.Add(int64(len(items)))
			}
			return nil
		})
	}
	return group.Wait()
}

// WriteAtomically fills a temporary file and then gives it its name.
func WriteAtomically(path string, replace bool, write func(*os.File) error) error {
	if err := checkDestination(path, replace); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*.partial")
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", path, errors.Unwrap(err))
	}
	defer os.Remove(f.Name())
	if err := cmp.Or(write(f), f.Sync(), f.Close()); err != nil {
		return err
	}
	// Unlike a rename, a link cannot replace a file that has appeared meanwhile. Not every file system has links.
	if !replace && os.Link(f.Name(), path) == nil {
		return nil
	}
	if err := checkDestination(path, replace); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}

func checkDestination(path string, replace bool) error {
	switch info, err := os.Lstat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s is not a regular file", path)
	case !replace:
		return fs.ErrExist
	}
	return nil
}
