package sim

import (
	"bytes"
	"encoding/binary"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster/raft/wal/record"
	"github.com/roundtabledb/roundtable/storage/command"
)

// tagReader finds the tags in what is written to one log file. It decodes the entries, because compression hides them.
type tagReader struct {
	// partial is the start of a frame that the next write continues, and partialAt its position.
	partial   []byte
	partialAt int64
}

// read returns the tags of the frames that a write completes or repeats.
func (r *tagReader) read(b []byte, at int64) (tags []string) {
	if kept := at - r.partialAt; r.partial != nil && kept >= 0 && kept <= int64(len(r.partial)) {
		b, at = append(r.partial[:kept], b...), r.partialAt
	}
	for end := at + int64(len(b)); ; {
		const magic = "RTfr"
		start := bytes.Index(b, []byte(magic)) // a write begins with the rest of a page
		if start < 0 {
			start = max(0, len(b)-len(magic)+1) // and may end within the magic
		}
		frame, ok := cutSized(b[start:], record.FrameHeaderSize, 16)
		if !ok {
			r.partial, r.partialAt = bytes.Clone(b[start:]), end-int64(len(b)-start)
			return tags
		}
		tags, b = appendTags(tags, frame[record.FrameHeaderSize:]), b[start+len(frame):]
	}
}

// cutSized returns the frame or record that b begins with. Its header has the size of the rest at sizeAt.
func cutSized(b []byte, header, sizeAt int) (_ []byte, whole bool) {
	if len(b) < header {
		return nil, false
	}
	size := header + int(binary.LittleEndian.Uint32(b[sizeAt:]))
	return b[:min(size, len(b))], size <= len(b)
}

func appendTags(tags []string, records []byte) []string {
	for {
		raw, ok := cutSized(records, record.HeaderSize, 4)
		if !ok {
			return tags
		}
		records = records[len(raw):]
		var entry raft.Log
		if record.View(raw).Entry(&entry, nil) != nil || entry.Type != raft.LogCommand {
			continue
		}
		batch, _ := command.DecodeBatch(entry.Data) // without its tags, the check fails
		for _, c := range batch.Commands {
			for _, tag := range tagPattern.FindAll(c, -1) {
				tags = append(tags, string(tag))
			}
		}
	}
}
