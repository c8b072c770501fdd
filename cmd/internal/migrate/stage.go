package migrate

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"github.com/roundtabledb/roundtable/cmd/internal/project"
	"github.com/roundtabledb/roundtable/region/pipeline/format"
	"github.com/roundtabledb/roundtable/storage/item"
)

const (
	// maxProblems is how many invalid items are listed before the check gives up.
	maxProblems = 10
	// maxTrackedKeys bounds the memory for noticing duplicate keys.
	maxTrackedKeys = 1 << 20
)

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
	units          float64
	problems       []error
	warnings       []string
	seen           map[uint64]struct{}
	duplicates     int64
	firstDuplicate string
}

func (s *stager) stage(ctx context.Context, inputs []input) error {
	for _, in := range inputs {
		if err := s.stageFile(ctx, in); err != nil {
			s.problems = append(s.problems, fmt.Errorf("%s: %w", in.path, err))
			break
		}
	}
	return errors.Join(append(s.problems, s.spool.Close())...)
}

func (s *stager) stageFile(ctx context.Context, in input) error {
	file, digest := s.stdin, md5.New()
	if in.path != stdio {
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
	})
	if err != nil {
		return err
	}
	defer r.Close()
	for count := int64(0); ctx.Err() == nil; count++ {
		it, err := r.Next()
		if err == nil {
			err = s.add(it, in.path, r.Line())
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

func (s *stager) add(it item.Encoded, path string, line int64) error {
	key, err := s.rules.check(it)
	if err != nil {
		return &format.Error{Line: line, Message: err.Error(), Skippable: true}
	}
	hash := xxhash.Sum64(key)
	if _, duplicate := s.seen[hash]; duplicate {
		if s.duplicates++; s.duplicates == 1 {
			s.firstDuplicate = fmt.Sprintf("%s: line %d", path, line)
		}
	} else if len(s.seen) < maxTrackedKeys {
		s.seen[hash] = struct{}{}
	}
	s.count.Add(1)
	s.units += float64(item.WriteUnits(0, sizeOf(it)))
	return s.spool.Write(it)
}

func (s *stager) warnOfDuplicates(console Console) {
	if s.duplicates > 0 {
		console.printf("warning: %s repeats a key; later items replaced %s", s.firstDuplicate, countItems(s.duplicates))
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
