package dispatch

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"golang.org/x/sys/unix"

	"github.com/roundtabledb/roundtable/cluster/transport/trace"
)

func TestStoreReadTellsDiskFromMemory(t *testing.T) {
	data, path := make([]byte, 1<<20), filepath.Join(t.TempDir(), "file")
	rand.Read(data)
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	// diskBytes reads the whole file in a sampled request, and returns what its span says.
	diskBytes := func() int64 {
		spans := tracetest.NewSpanRecorder()
		ctx, _ := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)).Tracer("").Start(t.Context(), "request")
		ctx = new(trace.Recorder).Start(ctx, time.Now())
		if n, err := timeStoreRead(ctx, new(tracing), 7, func() (int, error) { return f.ReadAt(data, 0) }); n != len(data) || err != nil {
			t.Fatalf("read %d bytes: %v", n, err)
		}
		for _, a := range spans.Ended()[0].Attributes() {
			if a.Key == "roundtable.disk_read_bytes" {
				return a.Value.AsInt64()
			}
		}
		return 0
	}
	// Dirty pages are in memory. The bound allows for page faults of the test binary itself.
	if n := diskBytes(); n >= int64(len(data)) {
		t.Errorf("%d bytes of a cached file came from the disk", n)
	}

	var before, after unix.Rusage
	if err := errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), unix.Getrusage(unix.RUSAGE_SELF, &before)); err != nil {
		t.Fatal(err)
	}
	n := diskBytes()
	if err := unix.Getrusage(unix.RUSAGE_SELF, &after); err != nil {
		t.Fatal(err)
	}
	if int(after.Inblock-before.Inblock)*512 < len(data) {
		t.Skip("the temporary directory is not on a disk whose reads are counted")
	}
	if n < int64(len(data))/2 {
		t.Errorf("only %d of %d evicted bytes came from the disk", n, len(data))
	}
}
