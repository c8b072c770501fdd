package relocate_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/replication/strong/internal/relocate"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/machine/machinetest"
)

// partition has no Raft group. before runs ahead of each call of the copy, and may fail it.
type partition struct {
	t      *testing.T
	m      *machine.Partition
	before func(*command.Command) error
	// imports are the batches received, and partial counts those that exhausted their entry.
	imports [][]byte
	partial int
}

func newPartition(t *testing.T, region string) *partition {
	p := &partition{t: t, m: machinetest.New(t, layout.Meta{Group: 2}, region), before: func(*command.Command) error { return nil }}
	p.apply(&command.Command{Kind: command.Configure, Settings: command.Settings{Epoch: 1, Stream: command.StreamSettings{ID: 1, View: command.ViewBoth}}})
	return p
}

func (p *partition) apply(cmd *command.Command) command.Result {
	res, err := machinetest.Apply(p.m, command.Batch{Level: command.NewestVersion, WallMillis: 1000 + int64(p.m.Meta().AppliedIndex)}, cmd)
	if err != nil {
		p.t.Error(err)
	}
	return res
}

func (p *partition) Execute(_ context.Context, cmd *command.Command) (command.Result, error) {
	encoded := cmd.Append(nil)
	if err := errors.Join(command.CheckLength(encoded), p.before(cmd)); err != nil {
		return command.Result{}, err
	}
	res := p.apply(cmd)
	if cmd.Kind == command.Import {
		if p.imports = append(p.imports, encoded); res.Existed && !res.Applied {
			p.partial++
		}
	}
	return res, nil
}

func (p *partition) Export(_ context.Context, req machine.ExportRequest) (machine.Export, error) {
	if err := p.before(nil); err != nil {
		return machine.Export{}, err
	}
	return p.m.Export(req)
}

func key(n int) []byte { return fmt.Appendf(nil, "%06d", n) }

func (p *partition) put(n int, v item.Value) *storage.Error {
	return p.apply(&command.Command{Kind: command.Put, Key: key(n), Item: item.Encode(item.NewItem(item.Attribute{Name: "v", Value: v}))}).Err
}

func (p *partition) fill(items, size int) {
	for n := range items {
		if err := p.put(n, item.String(strings.Repeat("x", size))); err != nil {
			p.t.Fatal(err)
		}
	}
}

func (p *partition) remove(n int) {
	request := command.RequestID{Session: 1, Seq: p.m.Meta().AppliedIndex}
	p.apply(&command.Command{Kind: command.Delete, Key: key(n), Request: request})
}

func (p *partition) purge() {
	for !p.apply(&command.Command{Kind: command.Trim, Trim: command.TrimRequest{Target: command.PurgeStream}}).Applied {
	}
}

func run(source, target *partition, attempt int) error {
	return relocate.Copy(source.t.Context(), []relocate.Pair{{Source: source, Target: target}}, relocate.Attempt{Source: "a", Number: attempt}, func(int) {}, nil)
}

func wantCopy(t *testing.T, source, target *partition, attempt int) {
	t.Helper()
	if err := run(source, target, attempt); err != nil {
		t.Fatal(err)
	}
	contents := func(p *partition) []any {
		page, err := p.m.Scan(machine.PageRequest{MaxBytes: 1 << 30})
		events, eventsErr := p.m.Events(0, 1<<30, 1<<30)
		m := p.m.Meta()
		stored, metaErr := layout.DecodeMeta(m.Append(nil))
		if err := errors.Join(err, eventsErr, metaErr); err != nil || !reflect.DeepEqual(stored.Import, m.Import) {
			t.Fatalf("cursor %+v is stored as %+v: %v", m.Import, stored.Import, err)
		}
		return []any{page, events, m.Items, m.Bytes, m.Tombstones, m.EventBytes}
	}
	if got, want := contents(target), contents(source); !reflect.DeepEqual(got, want) {
		t.Errorf("the copy differs: its counters are %v, want %v", got[2:], want[2:])
	}
	if _, err := source.m.Page(machine.PageRequest{}); err == nil || source.put(0, item.String("late")) == nil {
		t.Error("the source still serves clients")
	}
}

// Between any two calls clients write, the copy may crash, and a second node may run it for a while.
func TestCopySurvivesCrashesAndRivals(t *testing.T) {
	for seed := range uint64(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			source, target, random := newPartition(t, "cluster"), newPartition(t, "home"), rand.New(rand.NewPCG(seed, 1))
			source.fill(100, 20<<10)
			faults := 40
			source.before = func(*command.Command) error {
				_ = source.put(random.IntN(120), item.String(fmt.Sprint(random.Int())))
				source.remove(random.IntN(120))
				switch n := random.IntN(20); {
				case faults == 0:
				case n < 4:
					faults--
					return errors.New("crash")
				case n < 7:
					faults--
					_ = run(source, target, 1)
				case n == 7 && len(source.m.Consumers()) == 1:
					source.purge()
				}
				return nil
			}
			target.before = source.before
			for faults > 0 {
				if err := run(source, target, 1); errors.Is(err, relocate.ErrRestart) {
					t.Fatal(err)
				}
			}
			wantCopy(t, source, target, 1)
			for _, delayed := range target.imports {
				if cmd, err := command.Decode(delayed); err != nil || target.apply(cmd).Existed {
					t.Fatalf("a delayed batch was not ignored: %v", err)
				}
			}
		})
	}
}

func TestSourceServesUntilTargetIsUsable(t *testing.T) {
	source, target := newPartition(t, "cluster"), newPartition(t, "home")
	source.fill(10, 10)
	asked := 0
	usable := func(context.Context) bool {
		if got := target.m.Meta().Items; got != int64(10+asked) {
			t.Errorf("the target has %d items, want %d", got, 10+asked)
		}
		if err := source.put(10+asked, item.String("meanwhile")); err != nil {
			t.Errorf("the source is fenced: %v", err)
		}
		asked++
		return asked == 3
	}
	err := relocate.Copy(t.Context(), []relocate.Pair{{Source: source, Target: target}}, relocate.Attempt{Source: "a", Number: 1}, func(int) {}, usable)
	if items := target.m.Meta().Items; err != nil || items != 13 {
		t.Errorf("the target has %d items, want 13: %v", items, err)
	}
}

func TestCopyOfLargestItems(t *testing.T) {
	source, target := newPartition(t, "cluster"), newPartition(t, "home")
	for size := range 2 {
		source.fill(8, limits.MaxItemSize-1-size)
	}
	wantCopy(t, source, target, 1)
}

// A small batch can be expensive to apply: it deletes large items, or many stream records.
func TestBatchBeyondEntryBudget(t *testing.T) {
	for name, c := range map[string]struct{ items, size int }{
		"items": {limits.EntryDataBytes/(300<<10) + 5, 300 << 10}, "stream records": {5000, 1},
	} {
		t.Run(name, func(t *testing.T) {
			source, target := newPartition(t, "cluster"), newPartition(t, "home")
			source.fill(c.items, c.size)
			source.before = func(cmd *command.Command) error {
				if cmd != nil && strings.HasPrefix(cmd.Consumer.Name, machine.FencePrefix) {
					for n := range int(source.m.Meta().Items) {
						source.remove(n)
					}
					source.purge()
				}
				return nil
			}
			if wantCopy(t, source, target, 1); target.partial == 0 {
				t.Error("no batch was split")
			}
		})
	}
}

func TestFullTargetLeavesSourceWritable(t *testing.T) {
	source, target := newPartition(t, "cluster"), newPartition(t, "home")
	full := true
	target.before = func(cmd *command.Command) error {
		// The disk fills up again once the source is fenced.
		if (full || len(source.m.Consumers()) > 1) && cmd.Import.Next.Step > 0 && !cmd.Import.Urgent {
			return storage.Errorf(storage.Full, "full")
		}
		return nil
	}
	if err := run(source, target, 1); storage.KindOf(err) != storage.Full {
		t.Fatal(err)
	}
	source.fill(10, 10)
	full = false
	wantCopy(t, source, target, 1)
}

func TestRestartAfterLostChangeLog(t *testing.T) {
	source, target := newPartition(t, "cluster"), newPartition(t, "home")
	source.before = func(cmd *command.Command) error {
		if cmd == nil && len(source.m.Consumers()) > 1 {
			source.apply(&command.Command{Kind: command.Consumer, Consumer: command.ConsumerChange{Name: "move:a:0000000001", Op: command.Remove}})
		}
		return nil
	}
	if err := run(source, target, 1); !errors.Is(err, relocate.ErrRestart) {
		t.Fatal(err)
	}
	source.before = func(*command.Command) error { _ = source.put(1, item.String("x")); return nil }
	if wantCopy(t, source, newPartition(t, "home"), 2); source.m.Meta().Items != 1 {
		t.Error("the first attempt's fence blocked writes during the second")
	}
}

func TestOnlyEarlierFencesAreLifted(t *testing.T) {
	for earlier, lifted := range map[relocate.Attempt]bool{{Source: "a", Number: 1}: true, {Source: "z", Number: 10}: true, {Source: "a", Number: 10}: false} {
		source := newPartition(t, "cluster")
		if err := relocate.Copy(t.Context(), []relocate.Pair{{Source: source, Target: newPartition(t, "lost")}}, earlier, func(int) {}, nil); err != nil {
			t.Fatal(err)
		}
		source.before = func(*command.Command) error { _ = source.put(1, item.String("x")); return nil }
		if wantCopy(t, source, newPartition(t, "home"), 2); (source.m.Meta().Items == 1) != lifted {
			t.Errorf("the fences of %+v: want lifted=%t", earlier, lifted)
		}
	}
}

func TestInvalidBatchChangesNothing(t *testing.T) {
	target := newPartition(t, "home")
	for name, b := range map[string]command.ImportBatch{
		"no key":         {Items: []command.ImportItem{{}}},
		"malformed item": {Items: []command.ImportItem{{Key: key(1), Item: []byte{0xff}}}},
		"unknown event":  {FirstEvent: 1, Next: command.ImportCursor{Event: 2}, Events: []command.ImportEvent{{Key: key(1)}}},
		"gap":            {FirstEvent: 1, Next: command.ImportCursor{Event: 9}, Events: []command.ImportEvent{{Kind: 1, Key: key(1)}}},
	} {
		b.Next.Step = 1
		if res := target.apply(&command.Command{Kind: command.Import, Import: &b}); res.Err == nil || target.m.Meta().Import != nil {
			t.Errorf("%s: the batch was accepted", name)
		}
	}
	target.fill(1, 1)
	if err := run(newPartition(t, "cluster"), target, 1); storage.KindOf(err) != storage.Validation {
		t.Errorf("a copy into a partition with items: %v", err)
	}
}

func TestInterruptedCopyRepeatsNoBatch(t *testing.T) {
	const items, size = 100, 100 << 10
	sent := func(crashes int) (bytes int) {
		source, target := newPartition(t, "cluster"), newPartition(t, "home")
		source.fill(items, size)
		source.purge()
		for range crashes {
			had := target.m.Meta().Items
			source.before = func(*command.Command) error {
				if target.m.Meta().Items > had {
					return errors.New("crash")
				}
				return nil
			}
			if run(source, target, 1) == nil {
				t.Fatal("the copy was not interrupted")
			}
		}
		source.before = target.before
		wantCopy(t, source, target, 1)
		for _, batch := range target.imports {
			bytes += len(batch)
		}
		return bytes
	}
	if repeated := sent(3) - sent(0); repeated >= size {
		t.Errorf("%d bytes were sent again", repeated)
	}
}
