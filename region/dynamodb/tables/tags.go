package tables

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Limits of tags, in letters.
const (
	maxTags     = limits.MaxTags
	maxTagKey   = limits.MaxTagKeyLength
	maxTagValue = limits.MaxTagValueLength
)

func tooManyTags() error {
	return awsjson.Validationf("Number of Tags exceed the current limit for the provided ResourceArn")
}

// checkTags checks tags to be set; the texts are the service's own.
func checkTags(tags []types.Tag) error {
	seen := map[string]bool{}
	for _, t := range tags {
		if err := checkTagKey(t.Key); err != nil {
			return err
		}
		if err := validate.SettingTagKey(validate.TaggedTable, *t.Key); err != nil {
			return invalidSettingKey(*t.Key, err)
		}
		if value := aws.ToString(t.Value); *t.Key == catalog.CountersTag && strings.Contains(value, ",") {
			return invalidMergeTag(value, errors.New("separate the attribute names with spaces, because tags cannot contain commas"))
		}
		if t.Value == nil || !isTagText(*t.Value, 0, maxTagValue) {
			return awsjson.Validationf("The Tag Value provided is invalid, Value: %s", orNull(t.Value))
		}
		if seen[*t.Key] {
			return awsjson.Validationf("Duplicate Tag Keys provided as input: Duplicate Tag Key found %s", *t.Key)
		}
		if err := validate.SettingTagValue(*t.Key, *t.Value); err != nil {
			return awsjson.Validationf("The Tag Value provided is invalid, Value: %s: %v", *t.Value, err)
		}
		seen[*t.Key] = true
	}
	if len(tags) > maxTags {
		return tooManyTags()
	}
	return nil
}

func invalidSettingKey(key string, cause error) error {
	return awsjson.Validationf("The Tag Key provided is invalid, Key: %s: %v", key, cause)
}

// CheckSettingTag says why a new table with the keys of t cannot have a tag that is, or looks like, a setting. It
// does not check the names of write regions.
func CheckSettingTag(t *schema.Table, key, value string) error {
	return cmp.Or(validate.SettingTagKey(validate.TaggedTable, key), validate.SettingTagValue(key, value), catalog.CheckNewMergeTag(t, key, "", value))
}

func checkTagKey(key *string) error {
	if key == nil || !isTagText(*key, 1, maxTagKey) {
		return awsjson.Validationf("The Tag Key provided is invalid, Key: %s", orNull(key))
	}
	if len(*key) >= 4 && strings.EqualFold((*key)[:4], "aws:") {
		return awsjson.Validationf("Tag Key cannot be prefixed with aws:, Key: %s", *key)
	}
	return nil
}

func orNull(s *string) string {
	if s == nil {
		return "null"
	}
	return *s
}

// isTagText reports whether s has the letters that AWS takes in tags, of any
// script, and as many as it may have.
func isTagText(s string, least, most int) bool {
	if n := utf8.RuneCountInString(s); n < least || n > most {
		return false
	}
	for _, r := range s {
		if !unicode.IsLetter(r) && !unicode.IsNumber(r) && !unicode.Is(unicode.Zs, r) && !strings.ContainsRune("+-=._:/@", r) {
			return false
		}
	}
	return true
}

// tagged finds the table or stream that a tag operation names by its ARN.
func (a *Control) tagged(resource *string) (governed, error) {
	if aws.ToString(resource) == "" {
		return governed{}, awsjson.Validationf("Invalid TableArn")
	}
	if !arn.Is(*resource) {
		return governed{}, awsjson.Validationf(invalid+"ARNs must start with 'arn:': %s", *resource)
	}
	parsed, ok := arn.Parse(*resource)
	kind, name, _ := strings.Cut(parsed.Resource, "/")
	switch {
	case ok && !a.home.Owns(parsed):
		return governed{}, validate.AccessDenied()
	case !ok || parsed.Service != "dynamodb" || kind != "table" || strings.Contains(name, "/backup/"):
		return governed{}, awsjson.Validationf(invalid+"Provided Arn is not a DynamoDB resource arn: %s", *resource)
	case strings.Contains(name, "/index/"):
		return governed{}, awsjson.Validationf(invalid+"Invalid resource arn provided, only table or stream is accepted. Provided resource arn: %s", *resource)
	case a.home.Region != "" && parsed.Region != a.home.Region, len(name) < 3:
		return governed{}, awsjson.Validationf("Invalid TableArn: Invalid ResourceArn provided as input %s", *resource)
	}
	name, label, isStream := strings.Cut(name, "/stream/")
	t, err := a.lookupSettings(a.home.Qualify(name), noTaggedResource(*resource))
	if err == nil && isStream && !a.showsStream(t, label) {
		err = noTaggedResource(*resource)
	}
	return governed{arn: *resource, table: t, label: label}, err
}

func noTaggedResource(arn string) error {
	return storage.Errorf(storage.ResourceNotFound, "Requested resource not found: ResourceArn: %s not found", arn)
}

// dropInheritedTags ends the effect of the inherited tags whose keys a change sets or removes.
func dropInheritedTags(t *catalog.Table, label string, change access.Need) {
	t.InheritedTags = t.InheritedTags.Without(label, slices.AppendSeq(slices.Clone(change.RemoveTags), maps.Keys(change.SetTags))...)
}

func (a *Control) tagResource(ctx context.Context, in *dynamodb.TagResourceInput) error {
	switch {
	case in.ResourceArn != nil && in.Tags == nil:
		var c validate.Set
		c.Present(false, "tags")
		return c.Err()
	case in.ResourceArn != nil && len(in.Tags) == 0:
		return awsjson.Validationf("Atleast one Tag needs to be provided as Input.")
	}
	if err := checkTags(in.Tags); err != nil {
		return err
	}
	change := access.Need{Action: "TagResource", SetTags: requestTags(in.Tags)}
	g, err := a.tagged(in.ResourceArn)
	if err == nil && g.label != "" {
		return a.tagStream(ctx, g, change)
	}
	t := g.table
	_, extensions := change.SetTags[catalog.StrongExtensionsTag]
	if err == nil && extensions {
		err = a.syncStrong(ctx, t)
	}
	if err != nil {
		return err
	}
	t, err = a.tables.UpdateTable(ctx, t.Name, func(t *catalog.Table) error {
		if err := authorizeTagChange(ctx, t, "", change); err != nil {
			return err
		}
		if err := alive(t); err != nil {
			return err
		}
		tags := maps.Clone(t.Tags)
		if tags == nil {
			tags = map[string]string{}
		}
		for _, tag := range in.Tags {
			tags[*tag.Key] = *tag.Value
		}
		if len(tags) > max(maxTags, len(t.Tags)) { // a shared tag arrives even if the replica has no room
			return tooManyTags()
		}
		if err := a.checkWriteRegions(t, tags); err != nil {
			return err
		}
		if err := checkMergeTags(&t.Table, t.Strong != nil, t.Tags, tags); err != nil {
			return err
		}
		dropInheritedTags(t, "", change)
		if a.setTags(t, tags); extensions {
			return setExtensions(t, true)
		}
		return nil
	})
	if err == nil && slices.ContainsFunc(in.Tags, func(tag types.Tag) bool { return catalog.IsMergeTag(*tag.Key) }) {
		a.mergeTagsChanged(ctx, t)
	}
	return err
}

// setTags gives a table other tags, of which some say how long things are kept.
func (a *Control) setTags(t *catalog.Table, tags map[string]string) {
	before, _ := t.Settings()
	if (&schema.Table{Tags: tags}).StreamRetentionMillis() > t.StreamRetentionMillis() {
		// A longer retention must not bring back an expired stream, whose policy may be gone.
		t.PruneStreams(a.now().UnixMilli())
	}
	t.Tags = tags
	if after, _ := t.Settings(); after.Stream != before.Stream || after.ConflictRetentionMillis != before.ConflictRetentionMillis || after.ConflictLimit != before.ConflictLimit {
		t.Epoch++
	}
}

func (a *Control) untagResource(ctx context.Context, in *dynamodb.UntagResourceInput) error {
	switch {
	case in.ResourceArn != nil && in.TagKeys == nil:
		var c validate.Set
		c.Present(false, "tagKeys")
		return c.Err()
	case in.ResourceArn != nil && len(in.TagKeys) == 0:
		return awsjson.Validationf("Atleast one Tag Key needs to be provided as Input.")
	case len(in.TagKeys) > maxTags:
		return tooManyTags()
	}
	for i := range in.TagKeys {
		if err := checkTagKey(&in.TagKeys[i]); err != nil {
			return err
		}
	}
	change := access.Need{Action: "UntagResource", RemoveTags: in.TagKeys}
	g, err := a.tagged(in.ResourceArn)
	if err == nil && g.label != "" {
		return a.changeStreamTags(ctx, g, change)
	}
	t := g.table
	extensions := slices.Contains(in.TagKeys, catalog.StrongExtensionsTag)
	if err == nil && extensions {
		err = a.syncStrong(ctx, t)
	}
	if err != nil {
		return err
	}
	t, err = a.tables.UpdateTable(ctx, t.Name, func(t *catalog.Table) error {
		if err := authorizeTagChange(ctx, t, "", change); err != nil {
			return err
		}
		if err := alive(t); err != nil {
			return err
		}
		tags := maps.Clone(t.Tags)
		maps.DeleteFunc(tags, func(key, _ string) bool { return slices.Contains(in.TagKeys, key) })
		dropInheritedTags(t, "", change)
		if a.setTags(t, tags); extensions {
			return setExtensions(t, false)
		}
		return nil
	})
	if err == nil && slices.ContainsFunc(in.TagKeys, catalog.IsMergeTag) {
		a.mergeTagsChanged(ctx, t)
	}
	return err
}

// listedTags is the response of ListTagsOfResource.
type listedTags struct {
	Tags []types.Tag
	// InheritedTagKeys is not part of DynamoDB's API. It tells a program that copies a table that Tags are not all
	// that protects it.
	InheritedTagKeys []string
}

// listTags answers with all tags at once: there are few.
func (a *Control) listTags(ctx context.Context, in *dynamodb.ListTagsOfResourceInput) (*listedTags, error) {
	g, err := a.tagged(in.ResourceArn)
	if err != nil {
		return nil, err
	}
	t, tags := g.table, g.table.OwnTags(g.label)
	if g.label == "" && t.Status != catalog.Creating && (t.Merge.Enabled || t.Global.MergeUsed()) {
		// A client that sees another region's change expects its next write to follow it.
		_ = a.awaitSettings(ctx, t, describeWait)
	}
	out := &listedTags{Tags: []types.Tag{}, InheritedTagKeys: slices.Sorted(maps.Keys(t.InheritedTags[g.label]))}
	for _, key := range slices.Sorted(maps.Keys(tags)) {
		out.Tags = append(out.Tags, types.Tag{Key: aws.String(key), Value: aws.String(tags[key])})
	}
	return out, nil
}
