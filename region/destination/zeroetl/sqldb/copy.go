package sqldb

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"iter"
	"time"

	"github.com/roundtabledb/roundtable/region/service/objstore"
)

const (
	// fileBytes is the compressed size at which a staged file ends, and so bounds the memory of an
	// upload. AWS recommends files of 1 MB or more, and Redshift loads those of one COPY in parallel.
	fileBytes = 4 << 20
	// A round uses COPY from copyFromRows rows or copyFromBytes bytes, which INSERT needs about a second for.
	copyFromRows, copyFromBytes = 1000, 1 << 20
	// discardTimeout bounds the deletion of an upload's files.
	discardTimeout = 20 * time.Second
)

// source is the rows of one transaction: staged files if upload is set, and otherwise changes.
type source struct {
	changes iter.Seq2[Change, error]
	upload  *upload
	// markDeleted says that the rows have deletedColumn.
	markDeleted bool
}

// prepare stages the changes if there is a bucket and they have at least minRows rows or
// copyFromBytes bytes. It runs before the transaction, because Redshift Serverless bills an open
// one. The caller must discard the source, also after an error.
func (c *Conn) prepare(ctx context.Context, changes iter.Seq2[Change, error], markDeleted bool, minRows int) (source, error) {
	s := source{changes: changes, markDeleted: markDeleted}
	if c.bucket == nil || changes == nil {
		return s, nil
	}
	var held []Change
	size := 0
	for change, err := range changes {
		if err != nil {
			return s, err
		}
		held, size = append(held, change), size+len(change.Item)
		if s.upload == nil && len(held) < minRows && size < copyFromBytes {
			continue
		}
		if s.upload == nil {
			s.upload = &upload{Conn: c, id: rand.Text()}
		}
		for _, change := range held {
			if err := s.upload.add(ctx, change, markDeleted); err != nil {
				return s, err
			}
		}
		held = held[:0]
	}
	if s.upload == nil {
		s.changes = each(held...)
		return s, nil
	}
	return s, s.upload.finish(ctx)
}

// discard deletes the staged files, even if ctx has ended. Bucket.Sweep deletes or reports the rest.
func (s source) discard(ctx context.Context) {
	if s.upload == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), discardTimeout)
	defer cancel()
	for _, key := range s.upload.keys {
		if s.upload.bucket.store.Delete(ctx, key) != nil {
			return
		}
	}
}

func each(changes ...Change) iter.Seq2[Change, error] {
	return func(yield func(Change, error) bool) {
		for _, c := range changes {
			if !yield(c, nil) {
				return
			}
		}
	}
}

// upload writes the files of one COPY. They are CSV, the only text format for which Redshift
// documents both SUPER and VARBYTE.
type upload struct {
	*Conn
	// id is random. It names the files, so that no other attempt can replace them. It also stands for
	// NULL, because a key can equal any fixed marker.
	id string
	// keys are the objects that may exist. The last is the manifest, once finish has succeeded.
	keys   []string
	counts Counts

	line []byte
	file bytes.Buffer
	zip  *gzip.Writer
	// open says that the current file has rows.
	open bool
}

func (u *upload) add(ctx context.Context, change Change, markDeleted bool) error {
	row, err := u.encode(change, markDeleted, &u.counts)
	if err != nil {
		return err
	}
	u.line = u.line[:0]
	for _, value := range row {
		if value == nil {
			u.line = append(u.line, u.id...)
		} else {
			u.line = appendQuoted(u.line, value)
		}
		u.line = append(u.line, ',')
	}
	u.line[len(u.line)-1] = '\n'
	if u.zip == nil {
		u.zip, _ = gzip.NewWriterLevel(&u.file, gzip.BestSpeed) // the level is valid
	}
	u.open = true
	if _, err := u.zip.Write(u.line); err != nil || u.file.Len() < fileBytes {
		return err
	}
	return u.flush(ctx)
}

func appendQuoted(line, value []byte) []byte {
	line = append(line, '"')
	for _, b := range value {
		if b == '"' {
			line = append(line, '"')
		}
		line = append(line, b)
	}
	return append(line, '"')
}

// flush stores the current file.
func (u *upload) flush(ctx context.Context) error {
	if !u.open {
		return nil
	}
	if err := u.zip.Close(); err != nil {
		return err
	}
	err := u.put(ctx, fmt.Sprintf("%05d.csv.gz", len(u.keys)), u.file.Bytes())
	u.file.Reset()
	u.zip.Reset(&u.file)
	u.open = false
	return err
}

func (u *upload) put(ctx context.Context, name string, data []byte) error {
	key := u.bucket.folder(u.table) + u.id + "/" + name
	u.keys = append(u.keys, key)
	if err := objstore.PutBytes(ctx, u.bucket.store, key, data); err != nil {
		return fmt.Errorf("write to the staging bucket: %w", err)
	}
	return nil
}

// finish stores the last file and the manifest, with which COPY loads exactly these files or fails.
func (u *upload) finish(ctx context.Context) error {
	if err := u.flush(ctx); err != nil {
		return err
	}
	u.line, u.file, u.zip = nil, bytes.Buffer{}, nil
	var entries []map[string]any
	for _, key := range u.keys {
		entries = append(entries, map[string]any{"url": u.bucket.url(key), "mandatory": true})
	}
	manifest, err := json.Marshal(map[string]any{"entries": entries})
	if err != nil {
		return err
	}
	return u.put(ctx, "manifest", manifest)
}

// fill adds the rows of a source to a table.
func (x *tx) fill(table string, s source) Counts {
	u, b := s.upload, x.bucket
	if u == nil {
		return x.insert(table, s.changes, s.markDeleted)
	}
	if x.err != nil {
		return Counts{}
	}
	role, region := "'"+b.role+"'", ""
	if b.role == "default" {
		role = b.role
	}
	if b.region != "" {
		region = " REGION '" + b.region + "'"
	}
	x.bulk(fmt.Sprintf("COPY %s (%s) FROM '%s' IAM_ROLE %s%s MANIFEST FORMAT AS CSV GZIP NULL AS '%s' COMPUPDATE OFF STATUPDATE OFF",
		table, x.table.rowColumns(s.markDeleted), b.url(u.keys[len(u.keys)-1]), role, region, u.id))
	if x.err != nil {
		x.err = fmt.Errorf("%w; check that Redshift can read %s with its role, and see SYS_LOAD_ERROR_DETAIL", x.err, b.url(b.prefix))
	}
	if rows := x.run("SELECT pg_last_copy_count()").rows; len(rows) != 1 || x.integer(rows[0][0]) != u.counts.Rows {
		x.fail(fmt.Errorf("COPY did not load exactly the %d staged rows", u.counts.Rows))
	}
	return u.counts
}
