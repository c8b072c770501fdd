package migrate

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/cmd/internal/compare"
	"github.com/roundtabledb/roundtable/cmd/internal/project"
	"github.com/roundtabledb/roundtable/region/transfer/format"
	"github.com/roundtabledb/roundtable/storage/item"
)

// maxProblems is how many invalid items are listed before the check gives up.
const maxProblems = 10

// stager validates the input and copies it to a spool. What is loaded is then exactly what was
// checked, even if the input is a pipe or changes.
type stager struct {
	table   string
	rules   *keyRules
	options format.Options
	stdin   io.Reader
	spool   *format.Writer

	count atomic.Int64
	// units is the cost of writing the items.
	units    float64
	problems []error
	warnings []string
	keys     compare.Keys
	// duplicates counts the items that have the key of an earlier one, and firstDuplicate describes the first.
	duplicates     int64
	firstDuplicate string
}

func (s *stager) stage(ctx context.Context, inputs []input) error {
	defer s.keys.Close()
	for i, in := range inputs {
		if err := s.stageFile(ctx, i, in); err != nil {
			s.problems = append(s.problems, fmt.Errorf("%s: %w", in.path, err))
			break
		}
	}
	if err := errors.Join(append(s.problems, s.spool.Close())...); err != nil {
		return err
	}
	r, err := s.keys.Repeats(ctx)
	if s.duplicates = r.Count; r.Count > 0 {
		s.firstDuplicate = fmt.Sprintf("%s: line %d repeats a key from line %d", inputs[r.Second.File].path, r.Second.Line, r.First.Line)
		if r.First.File != r.Second.File {
			s.firstDuplicate += " of " + inputs[r.First.File].path
		}
	}
	return err
}

func (s *stager) stageFile(ctx context.Context, index int, in input) error {
	file, digest := s.stdin, md5.New()
	if in.seed.Text != nil {
		file = bytes.NewReader(in.seed.Text)
	} else if in.path != stdio {
		f, err := os.Open(in.path)
		if err != nil {
			return errors.Unwrap(err)
		}
		defer f.Close()
		file = f
	}
	if in.manifest != nil {
		file = io.TeeReader(file, digest)
	}
	r, err := project.OpenItems(file, s.options, project.Selection{
		Table: cmp.Or(in.seed.Section, s.table), Section: in.seed.Section != "", Rest: in.seed.Rest, Inferred: in.seed.Inferred,
		Partial: in.seed.Table != "", Buffers: in.seed.Buffers,
	})
	if err != nil {
		return err
	}
	defer r.Close()
	for count := int64(0); ctx.Err() == nil; count++ {
		it, err := r.Next()
		if err == nil {
			err = s.add(it, compare.Position{File: index, Line: r.Line()})
		}
		switch {
		case err == io.EOF:
			if note := r.Skipped(); note != "" {
				s.warnings = append(s.warnings, in.path+": "+note)
			}
			return in.verify(count, digest.Sum(nil))
		case format.IsSkippable(err) && len(s.problems) == maxProblems:
			return errors.New("more items are invalid")
		case format.IsSkippable(err):
			s.problems = append(s.problems, fmt.Errorf("%s: %w", in.path, err))
		case err != nil:
			return err
		}
	}
	return context.Cause(ctx)
}

func (s *stager) add(it item.Encoded, at compare.Position) error {
	key, err := s.rules.check(it)
	if err != nil {
		return &format.Error{Line: at.Line, Message: err.Error(), Skippable: true}
	}
	if err := s.keys.Add(key, at); err != nil {
		return err
	}
	s.count.Add(1)
	s.units += float64(item.WriteUnits(0, sizeOf(it)))
	return s.spool.Write(it)
}

// refuseDuplicates fails if the key does not tell all items apart.
func (s *stager) refuseDuplicates() error {
	if s.duplicates == 0 {
		return nil
	}
	key, remedy := s.rules.keys[0].Name, "add a sort key (--sort-key for a new table)"
	if len(s.rules.keys) > 1 {
		key, remedy = key+", "+s.rules.keys[1].Name, "choose another key"
	}
	return fmt.Errorf("%s\nthe key (%s) does not tell the items apart, so only %d of %d would remain: %s, or pass --keep-last to keep the last item of each key",
		s.firstDuplicate, key, s.count.Load()-s.duplicates, s.count.Load(), remedy)
}

func (s *stager) warnOfDuplicates(console Console) {
	if s.duplicates > 0 {
		console.printf("warning: %s; later items replaced %s", s.firstDuplicate, countItems(s.duplicates))
	}
}

func (in input) verify(count int64, digest []byte) error {
	switch m := in.manifest; {
	case m == nil:
	case m.ItemCount != count:
		return fmt.Errorf("the file has %s, but the manifest says %d: download it again", countItems(count), m.ItemCount)
	case m.MD5Checksum != base64.StdEncoding.EncodeToString(digest):
		return errors.New("the MD5 checksum differs from the manifest's: download the file again")
	}
	return nil
}
