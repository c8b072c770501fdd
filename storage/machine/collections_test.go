package machine

import (
	"encoding/binary"
	"fmt"
	"maps"
	"testing"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// threads is a table whose items have a partition and a sort key, and a local index.
var threads = &schema.Table{
	Partition: schema.KeyAttribute{Name: "pk", Kind: item.S}, Sort: &schema.KeyAttribute{Name: "sk", Kind: item.N},
}

func localSettings() command.Settings {
	return command.Settings{Epoch: 1, Indexes: []index.Definition{
		{ID: 1, Partition: []schema.KeyAttribute{threads.Partition}, Sort: []schema.KeyAttribute{{Name: "v", Kind: item.S}}, Local: true, ProjectsAll: true},
		{ID: 2, Partition: []schema.KeyAttribute{{Name: "v", Kind: item.S}}, Projected: []string{"v"}},
	}}
}

// post is an item of a thread. v, which the indexes are by, may be "".
func post(t tester, kind command.Kind, pk string, sk int, v string) command.Command {
	pairs := []any{"pk", pk, "sk", sk}
	if v != "" {
		pairs = append(pairs, "v", v)
	}
	it := doc(pairs...)
	key, err := threads.EncodeKeyOf(it)
	if err != nil {
		t.Fatal(err)
	}
	c := command.Command{Kind: kind, Key: key}
	if kind == command.Put {
		c.Item = it
	}
	return c
}

// collectionsOf returns the stored collection sizes and the actual ones, up to the scan position.
func collectionsOf(t tester, p *Partition) (has, want map[string]int64) {
	t.Helper()
	view := p.engine.View()
	defer view.Close()
	m := p.Meta()
	has, want = map[string]int64{}, map[string]int64{}
	err := layout.Visit(view, p.ks, &m, nil, func(key, value []byte) error {
		switch key[0] {
		case layout.Collections:
			size, _ := binary.Uvarint(value)
			has[string(key[1:])] = int64(size)
		case layout.Items:
			s, err := layout.DecodeRecord(value, home)
			if err != nil || !s.Exists || m.Counts.Collections != layout.Measured && string(key[1:]) >= string(m.Counts.Next) {
				return err
			}
			prefix, err := schema.Collection(key[1:], item.S)
			want[string(prefix)] += int64(s.Size)
			if _, ok, _ := s.Item.Attribute("v"); ok {
				want[string(prefix)] += int64(s.Size) // in the local index
			}
			return err
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return has, want
}

// Sizes are exact despite writes during the counting scan and restarts of it.
func TestCollectionsAreMeasured(t *testing.T) {
	e := memory(t)
	ks := layout.Keyspace(0)
	rapid.Check(t, func(t *rapid.T) {
		ks++
		r := createRigAt(t, e, ks, layout.Meta{Group: 7, Table: "t"})
		r.level = command.V3
		settings := localSettings()
		r.must(command.Command{Kind: command.Configure, Settings: settings})
		for n := range rapid.IntRange(1, 60).Draw(t, "steps") {
			if n == 8 || n == 16 {
				r.level++
			}
			var cmds []command.Command
			for range rapid.IntRange(1, 3).Draw(t, "commands") {
				kind := rapid.SampledFrom([]command.Kind{command.Put, command.Put, command.Delete, command.Configure}).Draw(t, "kind")
				if kind == command.Configure {
					if rapid.IntRange(0, 2).Draw(t, "another") == 0 {
						settings.Epoch++
						settings.Indexes = append(settings.Indexes[:1:1], settings.Indexes[1])
						settings.Indexes[1].ID++
					}
					cmds = append(cmds, command.Command{Kind: kind, Settings: settings})
					continue
				}
				cmds = append(cmds, post(t, kind, rapid.SampledFrom([]string{"a", "b", "bc"}).Draw(t, "pk"), rapid.IntRange(1, 4).Draw(t, "sk"),
					rapid.SampledFrom([]string{"", "x", "long"}).Draw(t, "v")))
			}
			r.do(cmds...)
			checkMeta(t, r.p)
			if r.p.Meta().Counts == nil {
				continue
			}
			if has, want := collectionsOf(t, r.p); r.p.Meta().Counts.Collections == layout.Measured && !maps.Equal(has, want) {
				t.Fatalf("collections are said to have %v bytes, and have %v", has, want)
			}
		}
	})
}

// A full collection can shrink but not grow.
func TestCollectionsAreBounded(t *testing.T) {
	r := newRig(t)
	r.level = command.VersionCollectionSizes
	r.p.applier.maxCollection = 500
	r.must(command.Command{Kind: command.Configure, Settings: localSettings()})
	full := 0
	for ; full < 100; full++ {
		if res := r.do(post(r, command.Put, "a", full+1, "some text"))[0]; res.Err != nil {
			break
		}
	}
	if full < 5 || full > 20 {
		t.Fatalf("a collection of 500 bytes takes %d items", full)
	}
	r.fails(post(r, command.Put, "a", 99, "some text"), storage.Full, "Collection size exceeded.")
	r.fails(post(r, command.Put, "a", 1, "some longer text than before"), storage.Full, "Collection size exceeded.")
	res := r.do(transact(post(r, command.Put, "a", 99, "some text"), post(r, command.Put, "b", 1, "")))[0]
	if res.Err == nil || res.Err.Message != textCanceled+"[ItemCollectionSizeLimitExceeded, None]" {
		t.Errorf("a transaction: %v", res.Err)
	}
	merged := post(r, command.Put, "a", 98, "from elsewhere")
	merged.Kind, merged.Version = command.Merge, at(5000, "us")
	r.must(merged)
	for _, c := range []command.Command{
		post(r, command.Put, "b", 1, "some text"), post(r, command.Put, "a", 1, "text"), post(r, command.Delete, "a", 2, ""), post(r, command.Delete, "a", 98, ""),
		post(r, command.Put, "a", 99, "text"),
	} {
		r.must(c)
	}
	if has, want := collectionsOf(r, r.p); !maps.Equal(has, want) {
		t.Errorf("collections are said to have %v bytes, and have %v", has, want)
	}
	r.fails(post(r, command.Put, "a", 97, fmt.Sprintf("%200d", 1)), storage.Full, "Collection size exceeded.")
}

// The encoding of counts and collection sizes is a released format.
func TestGoldenCounts(t *testing.T) {
	r := newRig(t)
	r.level, r.wall = command.V4, 9000
	r.do(command.Command{Kind: command.Configure, Settings: localSettings()}, post(r, command.Put, "a", 1, "x"), post(r, command.Put, "b", 2, ""), post(r, command.Put, "b", 3, "y"))
	goldenStore(t, "keyspace-fourth", r.p.engine)
	r.level = command.V5
	r.must(command.Command{Kind: command.Configure, Settings: localSettings()})
	r.must(command.Command{Kind: command.Configure, Settings: localSettings()})
	goldenStore(t, "keyspace-fifth", r.p.engine)
}
