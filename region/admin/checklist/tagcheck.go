package checklist

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/destination/trigger"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/problem"
)

// TagFeature reports the tags of tables, streams and triggers that look like settings but configure nothing.
// Requests cannot set such tags, but stored data may have them, and restores and replication keep them.
func TagFeature(env *service.Env) (service.Service, error) {
	triggers := service.Use[*trigger.Service](env)
	return service.Service{Problems: func(l *problem.List) {
		c := tagChecker{list: l, regions: append([]string{env.Region}, env.LinkedRegions()...), keys: map[resourceKey]error{}}
		state := env.Node().Catalog().State()
		for _, name := range state.TableNames() {
			c.checkTable(state.Tables[name])
		}
		for m, table := range triggers.KnownMappings() {
			for _, key := range slices.Sorted(maps.Keys(m.Tags)) {
				err := cmp.Or(c.checkKey(validate.Trigger, key), validate.SettingTagValue(key, m.Tags[key]))
				c.report(problem.Subject{Kind: "trigger", Mapping: m.UUID}, "trigger "+m.UUID, table, key, err)
			}
		}
	}}, nil
}

type resourceKey struct {
	resource validate.TaggedResource
	key      string
}

type tagChecker struct {
	list *problem.List
	// regions is this region and the linked ones.
	regions []string
	// keys remembers the results, because thousands of tables may have the same keys.
	keys map[resourceKey]error
}

func (c tagChecker) checkKey(r validate.TaggedResource, key string) error {
	err, known := c.keys[resourceKey{r, key}]
	if !known {
		err = validate.SettingTagKey(r, key)
		c.keys[resourceKey{r, key}] = err
	}
	return err
}

func (c tagChecker) checkTable(t *catalog.Table) {
	for _, key := range slices.Sorted(maps.Keys(t.Tags)) {
		value := t.Tags[key]
		err := cmp.Or(c.checkKey(validate.TaggedTable, key), validate.SettingTagValue(key, value), catalog.CheckMergeTag(&t.Table, key, value))
		if err == nil && key == catalog.WriteRegionsTag {
			err = c.checkWriteRegions(t)
		}
		c.report(problem.Subject{Kind: "table"}, "a table", t.Name, key, err)
	}
	if stream := t.OpenStream(); stream != nil {
		for _, key := range slices.Sorted(maps.Keys(t.StreamTags[stream.Label()])) {
			c.report(problem.Subject{Kind: "stream"}, "a stream", t.Name, key, c.checkKey(validate.Other, key))
		}
	}
}

// checkWriteRegions accepts a write region that has yet to get its replica.
func (c tagChecker) checkWriteRegions(t *catalog.Table) error {
	known := func(region string) bool { return slices.Contains(c.regions, region) }
	if t.Global == nil || !t.Global.HasSeveralReplicas() || t.WriteRegions() != nil || slices.ContainsFunc(strings.Fields(t.Tags[catalog.WriteRegionsTag]), known) {
		return nil
	}
	return errors.New("it names no linked region, so every replica accepts writes")
}

// report leaves out the value, which the status must not reveal.
func (c tagChecker) report(subject problem.Subject, owner, table, key string, err error) {
	if err != nil {
		c.list.Add(problem.TagInvalid, subject, "the tag %q of %s has no effect", key, owner).Tables(table).Detail(err.Error())
	}
}
