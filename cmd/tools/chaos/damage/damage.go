// Package damage injects disk damage for `roundtable chaos`, the simulator and the tests of real
// nodes. A Case damages a file of a data directory. A Region takes real nodes through cases, and
// checks their responses and their repair.
//
// Packages outside cmd reach it through package cmd/tools/chaos/fault.
package damage

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/raft/wal/record"
)

// File is a kind of file, or a part of one.
type File string

// The kinds of files.
const (
	SSTableData  File = "SSTable data"
	SSTableIndex File = "SSTable index or filter"
	Manifest     File = "MANIFEST"
	KeyRegistry  File = "KEYREGISTRY"
	Checkpoint   File = "CHECKPOINT"
	Memtable     File = "memtable"
	ValueLog     File = "value log"
	WALSegment   File = "WAL segment"
	WALIdentity  File = "WAL identity"
	Identity     File = "node.json"
	Encryption   File = "encryption.json"
	Other        File = "other file"
)

// patterns locate each kind of file but Other in a data directory.
var patterns = map[File]string{
	SSTableData: "state/*.sst", SSTableIndex: "state/*.sst", Manifest: "state/MANIFEST", KeyRegistry: "state/KEYREGISTRY",
	Checkpoint: "state/CHECKPOINT", Memtable: "state/*.mem", ValueLog: "state/*.values",
	WALSegment: "log/[0-9]*.log", WALIdentity: "log/identity", Identity: "node.json", Encryption: "encryption.json",
}

// Kind is a kind of damage.
type Kind string

// The kinds of damage.
const (
	BitFlip    Kind = "bit flip"
	ZeroedPage Kind = "zeroed page"
	Truncation Kind = "truncation"
	Missing    Kind = "missing file"
)

// State is the state of a node when its file is damaged.
type State string

// The states of a node.
const (
	Running State = "running"
	Stopped State = "stopped"
	Killed  State = "killed"
)

// Case is one instance of damage.
type Case struct {
	// Seed chooses the file and the offset. What lies there depends on the node's timing.
	Seed  uint64
	File  File
	Kind  Kind
	State State
	// Extra is the number of further offsets to damage in the file. A negative control uses it to be
	// sure of hitting an item.
	Extra int
	// Table, if not 0, aims the damage at an item of a Region's table with that number. The file must
	// not be encrypted.
	Table int
}

// Draw returns the case of a seed. Files that hold items get most cases, and so does damage that
// leaves a file's size intact, because it is the hardest to notice.
func Draw(seed uint64, encrypted bool) Case {
	random := rand.New(rand.NewPCG(seed, 0xda3a))
	files := []File{
		SSTableData, SSTableData, SSTableData, SSTableIndex, SSTableIndex, ValueLog, ValueLog, WALSegment, WALSegment,
		Memtable, Memtable, Manifest, KeyRegistry, Checkpoint, WALIdentity, Identity, Other,
	}
	if encrypted {
		files = append(files, Encryption)
	}
	c := Case{
		Seed: seed, File: pick(random, files...),
		Kind:  pick(random, BitFlip, BitFlip, BitFlip, ZeroedPage, ZeroedPage, Truncation, Missing),
		State: pick(random, Running, Running, Stopped, Killed),
	}
	if c.File == Memtable && c.State == Stopped {
		c.State = Killed // a graceful stop leaves no memtable
	}
	return c
}

func pick[T any](random *rand.Rand, list ...T) T { return list[random.IntN(len(list))] }

func (c Case) String() string { return fmt.Sprintf("%s, %s, %s node", c.File, c.Kind, c.State) }

// Result is what a case has done.
type Result struct {
	Path string
	// Description names the file and the offsets.
	Description string
	// contained is set if the damage must cost no more than the peers whose data it has hit.
	contained bool
}

// ErrNoFile says that a data directory has no file of a case's kind with data in it.
var ErrNoFile = errors.New("no such file is in use")

// Apply damages a file of a data directory, in the part that is in use. It ignores c.State.
func (c Case) Apply(dir string) (Result, error) {
	random := rand.New(rand.NewPCG(c.Seed, 0x0ff5))
	names, err := c.File.list(dir)
	if err != nil {
		return Result{}, err
	}
	// The newest file is preferred: older ones mostly hold overwritten data.
	slices.Reverse(names)
	if random.IntN(2) == 0 && c.Extra == 0 && c.Table == 0 || c.File == Other {
		random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	}
	for _, name := range names {
		path := filepath.Join(dir, name)
		detail, contained, err := c.applyTo(path, random)
		if errors.Is(err, ErrNoFile) || errors.Is(err, fs.ErrNotExist) {
			continue // a running node creates and removes files
		}
		return Result{Path: path, Description: fmt.Sprintf("%s: %s%s", name, c.Kind, detail), contained: contained}, err
	}
	return Result{}, fmt.Errorf("damage %s in %s: %w", c.File, dir, ErrNoFile)
}

// list returns the sorted names of the files of a kind, relative to dir.
func (f File) list(dir string) ([]string, error) {
	if f != Other {
		return fs.Glob(os.DirFS(dir), patterns[f])
	}
	var names []string
	for _, pattern := range []string{"*", "log/*", "state/*"} {
		found, err := fs.Glob(os.DirFS(dir), pattern)
		if err != nil {
			return nil, err
		}
		names = append(names, found...)
	}
	return slices.DeleteFunc(names, func(name string) bool {
		for _, pattern := range patterns {
			if ok, _ := filepath.Match(pattern, name); ok {
				return true
			}
		}
		info, err := os.Stat(filepath.Join(dir, name))
		return err != nil || !info.Mode().IsRegular()
	}), nil
}

const pageSize = 4096

// applyTo writes in place, so that a process that has mapped the file sees the damage.
func (c Case) applyTo(path string, random *rand.Rand) (detail string, contained bool, err error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return "", false, err
	}
	defer func() { err = cmp.Or(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return "", false, err
	}
	from, to := c.File.inUse(f, info.Size())
	end := to
	if c.Table > 0 && from < to {
		from, to = findPayload(readAt(f, 0, int(to)), c.Table, random)
	}
	switch {
	case from < 0 || from >= to:
		return "", false, ErrNoFile
	case c.Kind == Missing:
		return "", false, os.Remove(path)
	}
	var offsets []int64
	for range 1 + c.Extra {
		at := from + random.Int64N(to-from)
		switch c.Kind {
		case BitFlip:
			b := readAt(f, at, 1)
			b[0] ^= 1 << random.IntN(8)
			_, err = f.WriteAt(b, at)
		case ZeroedPage:
			at -= at % pageSize
			_, err = f.WriteAt(make([]byte, min(pageSize, info.Size()-at)), at)
		case Truncation:
			err = f.Truncate(at)
		default:
			err = fmt.Errorf("unknown kind of damage %q", c.Kind)
		}
		if err != nil {
			return "", false, err
		}
		offsets = append(offsets, at)
	}
	detail = fmt.Sprintf(" at %v, chosen from bytes %d to %d of %d", offsets, from, to, info.Size())
	return detail, c.Extra == 0 && c.isContained(offsets[0], end), nil
}

// isContained reports whether damage at an offset leaves the rest of the node alone. end is where the
// part in use ends.
func (c Case) isContained(at, end int64) bool {
	// An SSTable cannot be opened without its last block, which has at most 8 KiB or one value of 16 KiB.
	const lastBlock = 17 << 10
	if c.Kind != BitFlip && c.Kind != ZeroedPage {
		return false
	}
	switch c.File {
	case SSTableData:
		// Any other block may hold metadata that a starting node needs.
		return at+pageSize < end-lastBlock && (c.State == Running || c.Table > 0)
	case WALSegment: // a graceful stop takes a checkpoint
		return c.State == Stopped && c.Kind == BitFlip && c.Table > 0
	}
	return c.File == ValueLog
}

// findPayload returns the range of a word of an item of a table, or an empty one. It takes the middle
// third of the words, because the first and the last share their blocks with other tables.
func findPayload(data []byte, table int, random *rand.Rand) (from, to int64) {
	words := regexp.MustCompile(fmt.Sprintf(`[A-Za-z]%s[A-Za-z]{%d}`, prefixOf(table-1), wordLetters-1)).FindAllIndex(data, -1)
	if len(words) < 3 {
		return 0, 0
	}
	word := pick(random, words[len(words)/3:2*len(words)/3]...)
	return int64(word[0]), int64(word[1])
}

// inUse returns the range of a file that holds data of this kind. It is empty for a file that is
// still being created.
func (f File) inUse(file *os.File, size int64) (from, to int64) {
	switch f {
	case SSTableData:
		return 0, indexOffset(file, size)
	case SSTableIndex:
		return indexOffset(file, size), size
	case WALSegment:
		return 0, endOfFrames(file)
	case Memtable, Other: // sparse
		for page := int64(0); ; page += pageSize {
			n := len(bytes.TrimRight(readAt(file, page, pageSize), "\x00"))
			if n == 0 {
				return 0, to
			}
			to = page + int64(n)
		}
	}
	return 0, size
}

// readAt returns zeros for what it cannot read.
func readAt(f *os.File, at int64, n int) []byte {
	b := make([]byte, n)
	_, _ = f.ReadAt(b, at)
	return b
}

// indexOffset returns where an SSTable's index begins, or a negative number. The file ends with the
// index, its length, a checksum and the checksum's length.
func indexOffset(f *os.File, size int64) int64 {
	at := size
	for range 2 {
		length := int64(binary.BigEndian.Uint32(readAt(f, at-4, 4)))
		if length == 0 {
			return -1
		}
		at -= 4 + length
	}
	return at
}

// endOfFrames returns where the frames of a WAL segment end, or 0 if it has none. A reused segment
// has old frames after that.
func endOfFrames(f *os.File) (end int64) {
	if filepath.Base(f.Name()) != fmt.Sprintf("%010d.log", binary.LittleEndian.Uint32(readAt(f, 12, 4))) {
		return 0
	}
	var last uint64
	for at := int64(record.SegmentHeaderSize); ; at = end {
		header := readAt(f, at, record.FrameHeaderSize)
		number := binary.LittleEndian.Uint64(header[8:])
		if string(header[:4]) != "RTfr" || end > 0 && number != last+1 {
			return end
		}
		last, end = number, at+record.FrameHeaderSize+int64(binary.LittleEndian.Uint32(header[16:]))
	}
}
