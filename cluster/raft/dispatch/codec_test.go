package dispatch

import (
	"bytes"
	"testing"

	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// BenchmarkGetMessages encodes what a consistent Get asks and is answered.
func BenchmarkGetMessages(b *testing.B) {
	key := bytes.Repeat([]byte{1}, 40)
	stored := layout.Record{Exists: true, Size: 300, Item: bytes.Repeat([]byte{2}, 320), Version: hlc.Version{Region: "eu-test-1"}}
	b.ReportAllocs()
	for b.Loop() {
		_ = appendGet(nil, key, true)
		_ = appendStored([]byte{replyDone}, stored)
	}
}
