package globaltable

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wire is a link that counts bytes and enforces the message limit.
type wire struct {
	directLink
	bytes int
}

func (w *wire) Exchange(ctx context.Context, request []byte) ([]byte, error) {
	if len(request) > limits.MaxRegionMessageBytes {
		return nil, link.ErrTooLarge
	}
	reply, err := w.directLink.Exchange(ctx, request)
	if len(reply) > limits.MaxRegionMessageBytes {
		return nil, link.ErrTooLarge
	}
	w.bytes += len(request) + len(reply)
	return reply, err
}

// wideIndex has as many keys, and names as long, as DynamoDB allows.
func wideIndex(n int, pad string) schema.Index {
	x := schema.Index{Name: fmt.Sprintf("%0255d", n), Projection: schema.ProjectAll}
	for k := range limits.MaxKeyAttributes {
		name := fmt.Sprintf("%03d%d", n, k) + strings.Repeat(pad, limits.MaxKeyNameSize-5)
		x.Partition = append(x.Partition, schema.KeyAttribute{Name: name + "p", Kind: item.S})
		x.Sort = append(x.Sort, schema.KeyAttribute{Name: name + "s", Kind: item.S})
	}
	return x
}

// invited returns two regions, of which the first has invited the second to some tables.
func invited(tables, indexes int) (amber, birch *fakeRegion, w *wire) {
	ps := newFakeRegions("amber", "birch")
	amber, birch = ps.byName["amber"], ps.byName["birch"]
	for i := range tables {
		name := fmt.Sprintf("table-%04d", i)
		t := &catalog.Table{Table: schema.Table{Name: name, ID: name, BillingMode: schema.PayPerRequest, Partition: id}}
		for n := range indexes {
			t.AddIndex(wideIndex(n, "a"))
		}
		found(t, "amber", ps.now.UnixMilli())
		amber.manager.local.publishProtection(t)
		t.Global.Invite("birch", "amber", ps.now.UnixMilli())
		amber.state.Tables[name] = t
	}
	return amber, birch, &wire{directLink: directLink{from: "amber", to: birch}}
}

func TestExchangeExceedsOneMessage(t *testing.T) {
	const tables = 120
	amber, birch, w := invited(tables, limits.MaxGlobalIndexes)
	noError(t, amber.manager.exchange(t.Context(), "birch", w))
	if len(birch.state.Tables) != tables || w.bytes < 2*limits.MaxRegionMessageBytes {
		t.Fatalf("%d tables arrived in %d bytes", len(birch.state.Tables), w.bytes)
	}
	w.bytes = 0
	noError(t, amber.manager.exchange(t.Context(), "birch", w))
	if w.bytes > tables*256 {
		t.Errorf("an exchange without changes took %d bytes", w.bytes)
	}
}

func TestDigestsArePaged(t *testing.T) {
	amber, birch, _ := invited(digestsPerPage+1, 0)
	s := syncer{m: birch.manager, region: "amber", link: directLink{from: "birch", to: amber}}
	if digests, err := s.list(t.Context()); err != nil || len(digests) != digestsPerPage+1 {
		t.Errorf("%d digests, %v", len(digests), err)
	}
}

// refusing cannot create one table, and enforces the catalog's size limits.
type refusing struct {
	*fakeRegion
	table string
}

func (r refusing) CreateReplica(ctx context.Context, s schema.Table, g *catalog.Global, _ int, _ int64) (*catalog.Table, error) {
	if s.Name == r.table {
		return nil, storage.Validationf("cannot store %s", s.Name)
	}
	return r.fakeRegion.CreateTable(ctx, s, g)
}

func (r refusing) UpdateTable(ctx context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error) {
	return r.fakeRegion.UpdateTable(ctx, name, func(t *catalog.Table) error {
		if err := change(t); err != nil {
			return err
		}
		return r.state.CheckSize(t)
	})
}

func TestBadTableBlocksNoOther(t *testing.T) {
	for _, mode := range []string{"push", "pull"} {
		amber, birch, w := invited(40, 0)
		birch.setTables(refusing{birch, "table-0001"})
		putSetting(amber.state.Tables["table-0002"].Global, "expires", encode(1), at(1, "amber"))
		caller := amber
		if mode == "pull" {
			caller, w.directLink = birch, directLink{from: "birch", to: amber}
		}
		err := caller.manager.exchange(t.Context(), w.to.name, w)
		if len(birch.state.Tables) != 38 || err == nil || !strings.Contains(err.Error(), "table-0001") {
			t.Errorf("%s: %d tables arrived, error %v", mode, len(birch.state.Tables), err)
		}
	}
}

func TestPersistentExchangeFailureIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		amber, birch, _ := invited(1, 0)
		birch.setTables(refusing{birch, "table-0000"})
		var log bytes.Buffer
		options := amber.manager.options
		options.Logger = slog.New(slog.NewTextHandler(&log, nil))
		amber.manager = newManager(options)
		ctx, cancel := context.WithTimeout(t.Context(), warnAfter+warnEvery*3/2)
		defer cancel()
		amber.manager.exchangeLoop(ctx, "birch")
		if got := log.String(); strings.Count(got, "level=WARN") != 2 || !strings.Contains(got, "cannot store table-0000") {
			t.Errorf("log: %s", got)
		}
	})
}

func TestOversizedMergeKeepsOtherChanges(t *testing.T) {
	ps := replicated(t, "amber", "birch")
	for i, name := range ps.names {
		p := ps.byName[name]
		p.setTables(refusing{fakeRegion: p})
		p.set(t, func(t *catalog.Table) {
			for n := range limits.MaxGlobalIndexes {
				t.AddIndex(wideIndex(100*i+n, "<"))
			}
		})
	}
	amber, birch := ps.byName["amber"], ps.byName["birch"]
	amber.set(t, func(t *catalog.Table) {
		t.Expires = "ttl"
		t.Global.Invite("cedar", "amber", ps.now.UnixMilli())
	})
	err := ps.exchange("amber", "birch")
	if got := birch.table(); storage.KindOf(err) != storage.LimitExceeded || got.Expires != "ttl" || !got.Global.Members["cedar"].Present {
		t.Fatalf("error %v, TTL attribute %q, members %v", err, got.Expires, got.Global.Members)
	}
	amber.set(t, func(t *catalog.Table) {
		for _, x := range t.Indexes[1:] {
			t.DropIndex(x.Name)
		}
	})
	noError(t, ps.exchange("amber", "birch"))
	ps.agree(t)
}

func TestFirstSettingsAreOrderedByTime(t *testing.T) {
	for _, order := range [][]string{{"amber", "birch"}, {"birch", "amber"}} {
		ps := replicated(t, "amber", "birch")
		early, late := ps.byName[order[0]], ps.byName[order[1]]
		early.set(t, func(t *catalog.Table) {
			t.Expires = "early"
			t.AddIndex(indexOn("early", "g", item.S))
			t.StartStream("KEYS_ONLY", ps.now.UnixMilli())
		})
		ps.now = ps.now.Add(time.Second)
		late.set(t, func(t *catalog.Table) {
			t.Expires = "late"
			t.AddIndex(indexOn("late", "g", item.N))
		})
		late.set(t, (*catalog.Table).StartVisibleStream)
		ps.settle(t)
		ps.agree(t)
		got := early.table()
		if x := got.Index("early"); got.Expires != "late" || x.ID != 1 || x.Partition[0].Kind != item.S || got.OpenStream().View != "KEYS_ONLY" {
			t.Errorf("%v: %+v", order, got.Table)
		}
		before := late.table().Index("late").ID
		early.set(t, func(t *catalog.Table) { t.DropIndex("early") })
		noError(t, ps.exchange(order[0], order[1]))
		if x := late.table().Index("late"); x.ID != before || x.Partition[0].Kind != item.S {
			t.Errorf("%v: deleting the earlier index rebuilt the later one: %+v", order, x)
		}
	}
}

func TestDeletedIndexesArePruned(t *testing.T) {
	ps := replicated(t, "amber", "birch")
	amber, birch := ps.byName["amber"], ps.byName["birch"]
	const deleted = limits.BudgetedDeletedIndexes + 20
	others := len(birch.table().Global.Each)
	for i := range deleted {
		x := indexOn(fmt.Sprint("x", i), "g", item.S)
		amber.set(t, func(t *catalog.Table) { t.AddIndex(x) })
		amber.set(t, func(t *catalog.Table) {
			override(t, "birch", schema.Overrides{IndexMaxReadUnits: map[string]int64{x.Name: 5}}, t.Global.Next("amber", 0))
			t.DropIndex(x.Name)
		})
	}
	ps.settle(t)
	if got := len(birch.table().Global.Each); got != others+3*deleted {
		t.Fatalf("%d settings within the retention", got)
	}
	ps.now = ps.now.Add(indexTombstoneRetention)
	amber.set(t, func(*catalog.Table) {})
	ps.settle(t)
	for _, p := range ps.byName {
		if each := p.table().Global.Each; len(each) != others+3*limits.BudgetedDeletedIndexes || each["index/x20"].Version.IsZero() {
			t.Errorf("%s keeps %d settings", p.name, len(each))
		}
	}
}

func TestRequireVersionAsksTheRegion(t *testing.T) {
	ps := newFakeRegions("amber", "birch")
	require := func() error {
		return ps.byName["amber"].manager.RequireVersion(t.Context(), "birch", command.NewestVersion, "This")
	}
	noError(t, require())
	ps.byName["birch"].state.Region.Level = command.MinVersion
	wantValidation(t, require(), "Upgrade all nodes of region birch")
}
