package clients

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

const kclProgram = "kcl/Consumer.java"

// kcl is a running kclProgram.
type kcl struct {
	process *local.Process
	records string // the file that it appends to
}

// startKCL starts a consumer that runs until the test ends.
func startKCL(t *testing.T, endpoint, stream string) *kcl {
	dir := harness.Dir(t)
	path := filepath.Join(libraries(t, "kcl", "javac"), "*")
	k := &kcl{records: filepath.Join(dir, "records")}
	var err error
	// The optimizing compiler and the parallel collector would take the nodes' CPU.
	k.process, err = local.Start("KCL", filepath.Join(dir, "kcl.log"), "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
		"-Daws.disableEc2Metadata=true", "-Daws.configFile=/dev/null", "-Daws.sharedCredentialsFile=/dev/null",
		"-Dorg.slf4j.simpleLogger.showDateTime=true", "-cp", path, kclProgram, endpoint, stream, k.records)
	must(t, err)
	t.Cleanup(func() {
		if err := k.process.Kill(); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			t.Logf("the last of what KCL printed:\n%s", k.process.Tail(60))
		}
	})
	return k
}

// changes returns what was delivered so far, by key and in the order of delivery. KCL delivers records
// again after it loses a lease, so repeats of a key's sequence number are dropped.
func (k *kcl) changes() (byKey map[string][]string, count int, _ error) {
	text, err := os.ReadFile(k.records)
	if err != nil {
		return nil, 0, err
	}
	byKey = map[string][]string{}
	seen := map[string]bool{}
	for line := range strings.Lines(string(text)) {
		if seen[line] || !strings.HasSuffix(line, "\n") {
			continue
		}
		seen[line] = true
		fields := strings.SplitN(strings.TrimSpace(line), " ", 3)
		byKey[fields[1]] = append(byKey[fields[1]], fields[2])
	}
	return byKey, len(seen), nil
}

// await waits until at least count records were delivered, and returns them.
func (k *kcl) await(ctx context.Context, count int) (byKey map[string][]string, _ error) {
	err := pollSlowly(ctx, "KCL to deliver the records", func() error {
		select {
		case <-k.process.Done():
			return &local.GiveUp{Reason: "KCL has exited"}
		default:
		}
		changes, delivered, err := k.changes()
		byKey = changes
		if err == nil && delivered < count {
			return fmt.Errorf("%d of %d were delivered", delivered, count)
		}
		return err
	})
	return byKey, err
}

// expect checks that KCL delivers exactly these changes, in order per key.
func (k *kcl) expect(t *testing.T, ctx context.Context, want map[string][]string) {
	t.Helper()
	count := 0
	for _, changes := range want {
		count += len(changes)
	}
	got, err := k.await(ctx, count)
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Fatalf("KCL: %v (-written +delivered):\n%.4000s", err, diff)
	}
	t.Logf("KCL delivered %d records of %d keys", count, len(want))
}

// pollSlowly waits until a check passes that is too expensive to repeat at local.Until's rate.
func pollSlowly(ctx context.Context, what string, check func() error) error {
	var last error
	return local.Until(ctx, what, func(context.Context) (bool, error) {
		// The deadline's own error would hide the reason.
		if err := check(); err == nil || last == nil || ctx.Err() == nil {
			last = err
		}
		if last != nil {
			time.Sleep(250 * time.Millisecond)
		}
		return last == nil, last
	})
}
