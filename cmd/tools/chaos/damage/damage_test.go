package damage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func filled(n int) []byte { return bytes.Repeat([]byte{0xa5}, n) }

func frame(number uint64, length int) []byte {
	b := binary.LittleEndian.AppendUint64([]byte("RTfr...."), number)
	return slices.Concat(binary.LittleEndian.AppendUint32(b, uint32(length)), filled(4+length))
}

func TestDamageHitsThePartInUse(t *testing.T) {
	length := func(n uint32) []byte { return binary.BigEndian.AppendUint32(nil, n) }
	sstable := slices.Concat(filled(9000+300), length(300), filled(6), length(6))
	segment := slices.Concat([]byte("Roundseg....\x07\x00\x00\x00........"), frame(5, 100), frame(6, 200), frame(2, 9000))
	sparse := slices.Concat(filled(5000), make([]byte, 1<<16))
	for _, tt := range []struct {
		file     File
		name     string
		content  []byte
		from, to int
	}{
		{SSTableData, "state/000001.sst", sstable, 0, 9000},
		{SSTableIndex, "state/000001.sst", sstable, 9000, len(sstable)},
		{WALSegment, "log/0000000007.log", segment, 0, 3*24 + 300},
		{Memtable, "state/00001.mem", sparse, 0, 5000},
		{Other, "state/DISCARD", sparse, 0, 5000},
		{Identity, "node.json", filled(100), 0, 100},
	} {
		dir := t.TempDir()
		path := filepath.Join(dir, tt.name)
		if _, err := (Case{File: tt.file, Kind: BitFlip}).Apply(dir); !errors.Is(err, ErrNoFile) {
			t.Errorf("%s in an empty directory: %v", tt.file, err)
		}
		for seed := range uint64(40) {
			c := Case{Seed: seed, File: tt.file, Kind: []Kind{BitFlip, ZeroedPage, Truncation, Missing}[seed%4]}
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, tt.content, 0o600)); err != nil {
				t.Fatal(err)
			}
			result, err := c.Apply(dir)
			if err != nil || result.Path != path {
				t.Fatalf("%v: %+v, %v", c, result, err)
			}
			got, err := os.ReadFile(path)
			if errors.Is(err, fs.ErrNotExist) != (c.Kind == Missing) {
				t.Fatalf("%v: %v", c, err)
			}
			first, from := 0, tt.from
			for first < len(got) && got[first] == tt.content[first] {
				first++
			}
			if c.Kind == ZeroedPage {
				from -= from % pageSize
			}
			resized := len(got) != len(tt.content)
			if c.Kind != Missing && (first < from || first >= tt.to || resized != (c.Kind == Truncation)) {
				t.Errorf("%s: the first change is at %d, and the size is %d", result.Description, first, len(got))
			}
		}
	}
}

func TestDamageHitsTheChosenTable(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "state/000001.values")
	content := slices.Concat(bytes.Repeat([]byte("0-abcdefghijkl"), 50), bytes.Repeat([]byte("1-abcdefghijkl"), 50))
	for seed := range uint64(20) {
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, 0o600)); err != nil {
			t.Fatal(err)
		}
		c := Case{Seed: seed, File: ValueLog, Kind: BitFlip, Table: 1 + int(seed%2)}
		result, err := c.Apply(dir)
		got, _ := os.ReadFile(path)
		if err != nil || !result.contained || bytes.HasPrefix(got, content[:700]) == (c.Table == 1) || bytes.HasSuffix(got, content[700:]) == (c.Table == 2) {
			t.Errorf("table %d: %+v, %v", c.Table, result, err)
		}
	}
}

func TestDrawCoversEveryCombination(t *testing.T) {
	seen := map[Case]bool{}
	for seed := range uint64(20_000) {
		c := Draw(seed, true)
		c.Seed = 0
		seen[c] = true
	}
	// A stopped node has no memtable.
	if want := (len(patterns)+1)*4*3 - 4; len(seen) != want {
		t.Errorf("got %d combinations, want %d", len(seen), want)
	}
}
