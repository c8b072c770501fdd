package format

import (
	"bytes"
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/item/itemtest"
	"github.com/roundtabledb/roundtable/storage/schema"
)

var keyed = Options{
	Keys:       []schema.KeyAttribute{{Name: "id", Kind: item.S}},
	Attributes: []schema.KeyAttribute{{Name: "n", Kind: item.N}, {Name: "bin", Kind: item.B}},
}

func readAll(file io.Reader, o Options) (items []item.Encoded, skipped []error, err error) {
	r, err := NewReader(file, o)
	if err != nil {
		return nil, nil, err
	}
	defer r.Close()
	for {
		switch it, err := r.Next(); {
		case err == io.EOF:
			return items, skipped, nil
		case IsSkippable(err):
			skipped = append(skipped[:min(len(skipped), 9)], err)
		case err != nil:
			return items, skipped, err
		default:
			items = append(items, it)
		}
	}
}

// outcome renders the items, the skipped items and the final error of a file.
func outcome(file io.Reader, o Options) string {
	items, skipped, err := readAll(file, o)
	var text []byte
	for _, it := range items {
		text = awsjson.AppendItem(text, it)
	}
	for _, err := range skipped {
		text = fmt.Appendf(text, "skip %v", err)
	}
	if err != nil {
		text = fmt.Appendf(text, "stop %v", err)
	}
	return string(text)
}

func write(t must.T, f Format, c Compression, items ...item.Encoded) []byte {
	var file bytes.Buffer
	w, err := NewWriter(&file, f, c)
	must.Succeed(t, err)
	for _, it := range items {
		must.Succeed(t, w.Write(it))
	}
	must.Succeed(t, w.Close())
	if d := w.DataFile("k"); d.ItemCount != int64(len(items)) || d.ETag != fmt.Sprintf("%x", md5.Sum(file.Bytes())) {
		t.Fatal("wrong manifest entry:", d)
	}
	return file.Bytes()
}

func roundTrip(t must.T, c Compression, items ...item.Encoded) {
	for _, f := range []Format{JSON, Ion} {
		got, skipped, err := readAll(bytes.NewReader(write(t, f, c, items...)), Options{})
		if err != nil || skipped != nil || !slices.EqualFunc(got, items, item.Encoded.Equal) {
			t.Fatal(f, c, "items differ:", skipped, err)
		}
	}
}

func with(id int, v item.Value) item.Encoded {
	return item.Encode(item.Item{}.With("id", item.String(fmt.Sprint(id))).With("v", v))
}

func TestRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		items := rapid.SliceOfN(rapid.Map(itemtest.Item(), item.Encode), 0, 5).Draw(t, "items")
		roundTrip(t, rapid.SampledFrom([]Compression{None, Gzip, Zstd}).Draw(t, "compression"), items...)
	})
}

func TestItemsAtTheLimits(t *testing.T) {
	deep := item.Null()
	for deep.Depth() < item.MaxDepth {
		deep = item.List([]item.Value{deep})
	}
	tiny, err := item.ParseNumber("1e-130")
	must.Succeed(t, err)
	long := item.List(slices.Repeat([]item.Value{item.Num(tiny)}, (item.MaxSize-10)/(tiny.Size()+1)))
	roundTrip(t, Zstd, with(1, deep), with(2, long), item.Encode(itemtest.Fill(item.Item{}, item.MaxSize)), with(3, item.Binary(make([]byte, item.MaxSize-4))))
	for _, f := range []Format{JSON, Ion} {
		file := write(t, f, None, with(1, item.List([]item.Value{deep})), with(2, item.Binary(make([]byte, item.MaxSize-3))),
			with(3, item.String(strings.Repeat("é", maxToken))), with(4, item.Null()))
		if items, skipped, err := readAll(bytes.NewReader(file), Options{}); len(items) != 1 || len(skipped) != 3 || err != nil {
			t.Errorf("%s beyond the limits: %d items, %v, %v", f, len(items), skipped, err)
		}
	}
}

func TestChanges(t *testing.T) {
	key := item.Encode(item.Item{}.With("id", item.String("1")))
	change := Change{WriteMicros: 1700, Keys: key, OldImage: with(1, item.Num(item.NumberFromInt(600)))}
	for f, want := range map[Format]string{
		JSON: `{"Metadata":{"WriteTimestampMicros":{"N":"1700"}},"Keys":{"id":{"S":"1"}},"OldImage":{"id":{"S":"1"},"v":{"N":"600"}}}`,
		Ion:  `$ion_1_0 {Record:{Keys:{id:"1"},Metadata:{WriteTimestampMicros:1700.},OldImage:{id:"1",v:6d2}}}`,
	} {
		var file bytes.Buffer
		w, err := NewWriter(&file, f, None)
		must.Succeed(t, err)
		must.Succeed(t, errors.Join(w.WriteChange(change), w.Close()))
		if file.String() != want+"\n" {
			t.Errorf("wrote %s, want %s", &file, want)
		}
		r, err := NewReader(&file, Options{})
		must.Succeed(t, err)
		if got, err := r.NextChange(); err != nil || !reflect.DeepEqual(got, change) {
			t.Errorf("%s: read %v, %v", f, got, err)
		}
		expect(t, want, keyed, "stop line 1: the file is an incremental export…")
	}
}

func TestTruncationAndReadErrors(t *testing.T) {
	for _, f := range []Format{JSON, Ion} {
		for _, c := range []Compression{None, Gzip, Zstd} {
			file := write(t, f, c, with(1, item.Binary([]byte("abc"))))
			for n := 1; n < len(file); n++ {
				head, o := string(file[:n]), Options{Format: f, Compression: c}
				whole := c == None && (n == len(file)-1 || strings.TrimSpace(head) == "$ion_1_0")
				_, _, err := readAll(strings.NewReader(head), o)
				if _, ok := errors.AsType[*Error](err); !ok && !whole {
					t.Errorf("%s %s cut at %d: %v", f, c, n, err)
				}
				if _, _, err := readAll(io.MultiReader(strings.NewReader(head), iotest.ErrReader(io.ErrUnexpectedEOF)), o); err != io.ErrUnexpectedEOF {
					t.Errorf("%s %s, connection lost at %d: %v", f, c, n, err)
				}
			}
		}
	}
}

func compress(t must.T, c Compression, text string) string {
	var file bytes.Buffer
	w, err := NewWriter(&file, JSON, c)
	must.Succeed(t, err)
	w.buf = []byte(text)
	must.Succeed(t, w.Close())
	return file.String()
}

func TestBombs(t *testing.T) {
	for _, c := range []struct{ head, body, want string }{
		{`{"Item":{"id":{"S":"`, "a", "too long"},
		{`{"Item":{}}`, " ", "too long"},
		{`{"Item":`, "[", "too long"},
		{"", `{"Item":{"id":{"S":"a"}}}` + "\n", "bomb"},
		{`{Item:{id:"`, "a", "too long"},
		{`{Item:{id:`, "[", "too long"},
		{`$ion_1_0 /*`, "a", "too long"},
		{"", "a", "too long"},
		{"id,v\n", "\n", "too long"},
		{"id,v\n", ",", "fields"},
		{"id,v\n", "x\n", "bomb"},
	} {
		// 10 GB when decompressed.
		file := strings.NewReader(compress(t, Zstd, c.head) + strings.Repeat(compress(t, Zstd, strings.Repeat(c.body, 1<<20/len(c.body))), 10_000))
		if _, _, err := readAll(file, keyed); !strings.Contains(fmt.Sprint(err), c.want) || int64(file.Len()) < file.Size()/2 {
			t.Errorf("%q %q...: %v, with %d of %d bytes unread", c.head, c.body, err, file.Len(), file.Size())
		}
	}
}

func TestCompressibleTableIsNoBomb(t *testing.T) {
	var items []item.Encoded
	for i := range 160 {
		items = append(items, with(i, item.Binary(make([]byte, 400_000))))
	}
	if got, _, err := readAll(bytes.NewReader(write(t, JSON, Zstd, items...)), keyed); len(got) != len(items) || err != nil {
		t.Fatalf("%d items, %v", len(got), err)
	}
}

func TestManifests(t *testing.T) {
	for exportType, version := range map[string]string{"": "2020-06-30", IncrementalExport: "2023-08-01"} {
		text := Summary{OutputFormat: Ion, ExportType: exportType}.Encode()
		if s, err := ParseSummary(text); err != nil || s.Version != version || !bytes.Contains(text, []byte(`"s3SseKmsKeyId":null`)) {
			t.Errorf("%s: %v", text, err)
		}
	}
	text := EncodeFiles([]DataFile{{DataFileS3Key: DataDir("p/", "e", false)}, {DataFileS3Key: DataDir("", "e", true)}})
	if got, err := ParseFiles(text); err != nil || !slices.Equal(got, []DataFile{{DataFileS3Key: "p/AWSDynamoDB/e/data"}, {DataFileS3Key: "AWSDynamoDB/data"}}) {
		t.Errorf("%v, %v", got, err)
	}
	if _, err := ParseFiles(text[:len(text)-2]); err == nil {
		t.Error("a truncated manifest was accepted")
	}
}

// FuzzReader checks that whatever is accepted is a valid item that survives both writers.
func FuzzReader(f *testing.F) {
	for _, c := range slices.Concat(csvCases, jsonCases, ionCases) {
		f.Add(c.file)
	}
	f.Fuzz(func(t *testing.T, file string) {
		items, _, err := readAll(strings.NewReader(file), keyed)
		if _, ok := errors.AsType[*Error](err); err != nil && !ok {
			t.Fatalf("untyped error: %v", err)
		}
		for _, it := range items {
			_, err := it.Decode()
			must.Succeed(t, err)
		}
		if len(items) > 0 {
			roundTrip(t, None, items[:min(len(items), 100)]...)
		}
	})
}

func BenchmarkReader(b *testing.B) {
	var items []item.Encoded
	value, csv := strings.Repeat("v", 200), []byte("id,v\n")
	for i := range 10_000 {
		items, csv = append(items, with(i, item.String(value))), fmt.Appendf(csv, "%d,%s\n", i, value)
	}
	for f, file := range map[Format][]byte{JSON: write(b, JSON, None, items...), Ion: write(b, Ion, None, items...), CSV: csv} {
		b.Run(string(f), func(b *testing.B) {
			b.SetBytes(int64(len(file)))
			for b.Loop() {
				_, _, err := readAll(bytes.NewReader(file), keyed)
				must.Succeed(b, err)
			}
		})
	}
}
