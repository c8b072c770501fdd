package main

import (
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
)

// A version is one write of an item. It is also a record of the ledger's file.
type version struct {
	Key, Round int32
	// Size is that of the value, or 0 for a deletion.
	Size int32
	// Certain says that the write was acknowledged or read.
	Certain bool
}

// value does not compress, so that a few writes fill the files whose calls are to fail.
func (v version) value() string {
	text := make([]byte, v.Size)
	random := rand.New(rand.NewPCG(uint64(v.Key), uint64(v.Round)))
	for i := range text {
		text[i] = byte('!' + random.IntN('~'-'!'))
	}
	copy(text, fmt.Sprintf("%d@%d ", v.Key, v.Round))
	return string(text)
}

// A ledger knows which values each item may have. Its file outlasts the process.
type ledger struct {
	file  *os.File
	round int32
	// possible is each key's last certain version, followed by later attempts.
	possible [keys][]version
}

func openLedger(path string) *ledger {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	must(err)
	data, err := io.ReadAll(file)
	must(err)
	history := make([]version, len(data)/binary.Size(version{}))
	n, err := binary.Decode(data, binary.LittleEndian, history)
	must(err)
	must(file.Truncate(int64(n))) // the process may have ended within a record
	l := &ledger{file: file}
	for key := range l.possible {
		l.possible[key] = []version{{Key: int32(key), Certain: true}}
	}
	l.apply(history)
	return l
}

func (l *ledger) record(versions ...version) {
	must(binary.Write(l.file, binary.LittleEndian, versions))
	l.apply(versions)
}

func (l *ledger) apply(versions []version) {
	for _, v := range versions {
		l.round = max(l.round, v.Round)
		if p := &l.possible[v.Key]; v.Certain {
			*p = slices.Insert(slices.DeleteFunc(*p, func(old version) bool { return old.Round <= v.Round }), 0, v)
		} else {
			*p = append(*p, v)
		}
	}
}

// observe checks what a read returned, which is empty for no item. Once an unacknowledged write has
// been read, it must stay.
func (l *ledger) observe(key int, value string) error {
	for _, v := range l.possible[key] {
		if v.value() != value {
			continue
		}
		if !v.Certain {
			v.Certain = true
			l.record(v)
		}
		return nil
	}
	return fmt.Errorf("item %d is %.12q (%d bytes), want one of %+v", key, value, len(value), l.possible[key])
}
