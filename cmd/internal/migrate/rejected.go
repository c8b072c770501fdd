package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/printable"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// rejection is an item that the target will refuse on every attempt.
type rejection struct {
	Key    json.RawMessage
	Reason string
}

func (r *rejection) Error() string {
	return fmt.Sprintf("the target rejects the item with the key %s: %s", r.Key, r.Reason)
}

func isRejected(err error) bool {
	e, ok := errors.AsType[*apiError](err)
	return ok && e.status == http.StatusRequestEntityTooLarge || isException(err, "ValidationException", "ItemCollectionSizeLimitExceededException")
}

// writeAll writes items with distinct keys. It fails with the first *rejection or, with skip, returns them all.
func (c *Client) writeAll(ctx context.Context, table string, keys []schema.KeyAttribute, items []change, skip bool) (skipped []*rejection, _ error) {
	for batch := range slices.Chunk(items, batchItems) {
		if err := c.write(ctx, table, batch); err == nil {
			continue
		} else if !isRejected(err) {
			return nil, err
		}
		// A batch fails as a whole, and its error names no item.
		for i, it := range batch {
			err := c.write(ctx, table, batch[i:i+1])
			if isRejected(err) {
				err = reject(it, keys, err)
			}
			if r, ok := errors.AsType[*rejection](err); ok && skip {
				skipped = append(skipped, r)
			} else if err != nil {
				return nil, err
			}
		}
	}
	return skipped, nil
}

func reject(c change, keys []schema.KeyAttribute, cause error) (err error) {
	if c.key == nil {
		if c.key, err = keyOf(c.image, keys); err != nil {
			return err
		}
	}
	return &rejection{Key: awsjson.AppendItem(nil, c.key), Reason: errors.Unwrap(cause).Error()}
}

// skipList is a file with a line for each skipped item. The checkpoint holds its length, so a page
// that is repeated after a crash is listed once.
type skipList struct {
	Path  string `json:"path"`
	Bytes int64  `json:"bytes"`
	Items int64  `json:"items"`
}

func (l *skipList) report(console Console) {
	if l.Items > 0 {
		console.printf("warning: skipped %s that the target rejected: see %s", countItems(l.Items), l.Path)
	}
}

// keys returns the encoded keys of the skipped items.
func (l *skipList) keys() (map[string]bool, error) {
	keys := map[string]bool{}
	if l.Items == 0 {
		return keys, nil
	}
	f, err := os.Open(l.Path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	lines := json.NewDecoder(f)
	for range l.Items {
		var r rejection
		err := lines.Decode(&r)
		key, invalid := awsjson.NewReader(r.Key).Item()
		if err = cmp.Or(err, invalid); err != nil {
			return nil, fmt.Errorf("read the skipped items in %s: %w", l.Path, err)
		}
		keys[string(key)] = true
	}
	return keys, nil
}

// choose sets the file, which must be the one of an earlier run, or empty or absent.
func (l *skipList) choose(path string) error {
	path, err := filepath.Abs(path)
	if err != nil || path == l.Path {
		return err
	}
	if l.Items > 0 {
		return fmt.Errorf("this copy lists its skipped items in %s: pass that file to --skip-rejected", l.Path)
	}
	if info, err := os.Stat(path); err == nil && (info.Size() > 0 || !info.Mode().IsRegular()) {
		return fmt.Errorf("%s already exists: choose another file for --skip-rejected", path)
	}
	l.Path = path
	return nil
}

// add replaces whatever follows the recorded length.
func (l *skipList) add(skipped []*rejection) error {
	var text []byte
	for _, r := range skipped {
		line, err := json.Marshal(r)
		if err != nil {
			return err
		}
		text = append(append(text, printable.Text(string(line))...), '\n')
	}
	f, err := os.OpenFile(l.Path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	if size, err := f.Seek(0, io.SeekEnd); err != nil || size < l.Bytes {
		return cmp.Or(err, fmt.Errorf("%s no longer lists all skipped items: restore it, or delete the target table to start over", l.Path))
	}
	end := l.Bytes + int64(len(text))
	_, err = f.WriteAt(text, l.Bytes)
	if err = cmp.Or(err, f.Truncate(end), f.Sync()); err == nil {
		l.Bytes, l.Items = end, l.Items+int64(len(skipped))
	}
	return err
}
