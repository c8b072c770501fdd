package clients

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/transfer/format"
	stored "github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/item/itemtest"
)

// TestIonExchange has Python's amazon-ion read our Ion, and reads what it writes.
func TestIonExchange(t *testing.T) {
	folder, dir := libraries(t, "python", "python3"), t.TempDir()
	awkward, err := awsjson.EncodeItem([]byte(`{"null":{"S":"'''\"\\\n\u007f😀"},"1 'é":{"NS":["1e-130","-9e125","0"]},"$x":{"BS":["","//8="]}}`))
	must(t, err)
	items := []stored.Encoded{awkward}
	for seed := range 100 {
		items = append(items, stored.Encode(itemtest.Item().Example(seed)))
	}
	for _, f := range []format.Format{format.JSON, format.Ion} {
		var file bytes.Buffer
		w, err := format.NewWriter(&file, f, format.None)
		must(t, err)
		for _, it := range items {
			must(t, w.Write(it))
		}
		must(t, w.Close())
		must(t, os.WriteFile(filepath.Join(dir, "ours"+f.Extension()), file.Bytes(), 0o600))
	}
	program(t, []string{"PYTHONPATH=" + folder}, "python3", "testdata/ion_exchange.py", dir)
	for _, name := range []string{"default.ion", "pure.ion", "indented.ion"} {
		file, err := os.ReadFile(filepath.Join(dir, name))
		must(t, err)
		r, err := format.NewReader(bytes.NewReader(file), format.Options{})
		must(t, err)
		for _, want := range items {
			got, err := r.Next()
			must(t, err)
			if !got.Equal(want) {
				t.Fatalf("%s:\n got %s\nwant %s", name, awsjson.AppendItem(nil, got), awsjson.AppendItem(nil, want))
			}
		}
		if _, err := r.Next(); err != io.EOF {
			t.Errorf("%s: after the last item: %v", name, err)
		}
		r.Close()
	}
}
