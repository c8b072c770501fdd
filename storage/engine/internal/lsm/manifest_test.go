package lsm

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"
	"google.golang.org/protobuf/proto"

	"github.com/roundtabledb/roundtable/e2e/must"
)

// Badger has appended records to a manifest with the SSTables 1 to 3, and has deleted their output.
func TestManifestThatBadgerFailedToSync(t *testing.T) {
	create := func(id uint64, level uint32) *pb.ManifestChange { return &pb.ManifestChange{Id: id, Level: level} }
	remove := func(id uint64) *pb.ManifestChange { return &pb.ManifestChange{Op: pb.ManifestChange_DELETE, Id: id} }
	compaction := manifestRecord{create(8, 6), create(9, 6), remove(1), remove(2)}
	for name, c := range map[string]struct {
		records       []manifestRecord
		durable, gone uint64
		damaged       bool
	}{
		"compaction":                   {records: []manifestRecord{compaction}, durable: 3},
		"compaction and flush":         {records: []manifestRecord{compaction, {create(10, 0)}}, durable: 3},
		"compaction without its input": {records: []manifestRecord{compaction}, durable: 3, gone: 2, damaged: true},
		"flush without its log":        {records: []manifestRecord{{create(10, 0)}}, durable: 4, damaged: true},
		"flush before another":         {records: []manifestRecord{{remove(3)}, {create(10, 0)}, {create(3, 0)}}, durable: 3, damaged: true},
		"ingestion":                    {records: []manifestRecord{{create(10, 6)}}, durable: 3, damaged: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := Store{Dir: t.TempDir(), Durable: c.durable}
			tree := mergeable(t, s.Dir)
			want := scan(t, tree.db, 3, true)
			b, err := tree.manifest().encode()
			must.Succeed(t, err)
			must.Succeed(t, tree.Close())
			for _, r := range c.records {
				record, err := proto.Marshal(&pb.ManifestChangeSet{Changes: r})
				must.Succeed(t, err)
				b = append(binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(b, uint32(len(record))), crc(record)), record...)
			}
			must.Succeed(t, os.WriteFile(filepath.Join(s.Dir, badger.ManifestFilename), b, 0o600))
			must.Succeed(t, os.RemoveAll(table.NewFilename(c.gone, s.Dir)))

			report, err := s.Inspect(nil, nil)
			if err != nil || c.damaged != (len(report.Damage) > 0) {
				t.Fatalf("Inspect = %v, %v", report.Damage, err)
			}
			if !c.damaged {
				must.Succeed(t, s.Recover(report, badgerOptions(s.Dir), noSync))
				if !slices.Equal(scan(t, openTree(t, s.Dir).db, 3, true), want) {
					t.Error("the contents have changed")
				}
			}
		})
	}
}
