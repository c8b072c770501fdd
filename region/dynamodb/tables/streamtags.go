package tables

import (
	"context"
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// maxStreamTagBytes bounds the keys and values of a stream's tags together, as in DynamoDB.
const maxStreamTagBytes = 10 << 10

// tagStream sets tags of a stream.
func (a *Control) tagStream(ctx context.Context, g governed, change access.Need) error {
	for _, key := range slices.Sorted(maps.Keys(change.SetTags)) {
		if err := validate.SettingTagKey(validate.Other, key); err != nil {
			return invalidSettingKey(key, err)
		}
	}
	return a.changeStreamTags(ctx, g, change)
}

// changeStreamTags authorizes and makes a change of a stream's tags in one step.
func (a *Control) changeStreamTags(ctx context.Context, g governed, change access.Need) error {
	_, err := a.tables.UpdateTable(ctx, g.table.Name, func(t *catalog.Table) error {
		if err := authorizeTagChange(ctx, t, g.label, change); err != nil {
			return err
		}
		if err := alive(t); err != nil {
			return err
		}
		if !a.showsStream(t, g.label) {
			return noTaggedResource(g.arn)
		}
		t.PrunePolicies(a.now().UnixMilli())
		tags := map[string]string{}
		maps.Copy(tags, t.StreamTags[g.label])
		maps.Copy(tags, change.SetTags)
		if err := checkStreamTags(tags); err != nil {
			return err
		}
		t.StreamTags = t.StreamTags.With(g.label, tags).Without(g.label, change.RemoveTags...)
		dropInheritedTags(t, g.label, change)
		return nil
	})
	return err
}

func checkStreamTags(tags map[string]string) error {
	size := 0
	for key, value := range tags {
		size += len(key) + len(value)
	}
	switch {
	case len(tags) > maxTags:
		return tooManyTags()
	case size > maxStreamTagBytes:
		return awsjson.Validationf("The tags of a stream would take %d bytes, and the limit is %d", size, maxStreamTagBytes)
	}
	return nil
}

// showsStream reports whether a stream is the one that DescribeTable shows, or can still be read.
func (a *Control) showsStream(t *catalog.Table, label string) bool {
	if shown, _ := t.VisibleStream(); shown != nil && shown.Label() == label {
		return true
	}
	return slices.ContainsFunc(t.Streams, func(s schema.Stream) bool {
		return s.Label() == label && !t.StreamExpired(&s, a.now().UnixMilli())
	})
}
