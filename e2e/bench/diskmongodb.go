package main

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/e2e/bench/dataset"
	"github.com/roundtabledb/roundtable/e2e/bench/internal/mongodb"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
)

// measureMongoDBSpace is the case mongodb of disk. It measures MongoDB at its best: with default compression,
// but without overwrites, reusable space, the oplog and the journal.
func (l *lab) measureMongoDBSpace(ctx context.Context) error {
	const name, cacheMB = "space in MongoDB", 2048
	program, err := mongodb.Find(ctx, l.settings.mongod, mongoDBPrefix)
	if peer.Missing(err) {
		l.report(judge.Row{Goal: l.goal, Name: name, Note: fmt.Sprint("skipped: ", err)})
		return nil
	}
	if err != nil {
		return err
	}
	dir, err := l.newDir("mongodb")
	if err != nil {
		return err
	}
	db, err := mongodb.Start(ctx, program, dir, 1, cacheMB)
	if err != nil {
		return err
	}
	l.keep(db)
	var stored int64
	var logical atomic.Int64
	set := dataset.Realistic(diskSeed, l.dataBytes())
	for _, t := range set.Tables {
		indexes := [][]string{{"gpk", "gsk"}}
		if t.TTL {
			indexes = append(indexes, []string{"ttl"})
		}
		bytes, err := db.Store(ctx, t.Name, indexes, set.Items(t), func(n int) []mongodb.Field {
			if n%10_000 == 0 {
				l.progress.tick("MongoDB: write item %d of %d in %s", n, set.Items(t), t.Name)
			}
			item := set.Item(t, n, 0)
			logical.Add(int64(item.Size))
			return documentOf(item)
		})
		if stored += bytes; err != nil {
			return err
		}
	}
	l.report(l.valueRow(name, "bytes/byte", float64(stored)/float64(logical.Load()), judge.Target{}).
		With("%s, %.0f MB of items", db.Version(), float64(logical.Load())/megabyte))
	return nil
}

// attributeValue has the types that package dataset uses in realistic items.
type attributeValue struct {
	S, N *string
	BOOL bool
	M    map[string]attributeValue
	L    []attributeValue
}

// documentOf joins the item's keys into _id.
func documentOf(item dataset.Item) []mongodb.Field {
	var attributes map[string]attributeValue
	if err := json.Unmarshal(item.JSON, &attributes); err != nil {
		panic(err) // a bug in the generator
	}
	delete(attributes, "pk")
	delete(attributes, "sk")
	return appendFields([]mongodb.Field{{Name: "_id", Value: item.PK + "|" + item.SK}}, attributes)
}

func appendFields(fields []mongodb.Field, attributes map[string]attributeValue) []mongodb.Field {
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		fields = append(fields, mongodb.Field{Name: name, Value: attributes[name].native()})
	}
	return fields
}

func (v attributeValue) native() any {
	switch {
	case v.S != nil:
		return *v.S
	case v.N != nil:
		f, _ := strconv.ParseFloat(*v.N, 64)
		if f == float64(int32(f)) {
			return int32(f)
		}
		return f
	case v.M != nil:
		return appendFields(nil, v.M)
	case v.L != nil:
		var list []any
		for _, element := range v.L {
			list = append(list, element.native())
		}
		return list
	}
	return v.BOOL
}
