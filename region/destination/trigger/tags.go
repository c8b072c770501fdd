package trigger

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
)

const maxTagKey, maxTagValue = 128, 256

var tagText = regexp.MustCompile(`^[\p{L}\p{Z}\p{N}_.:/=+\-@]*$`)

func checkTags(tags map[string]string) error {
	for _, key := range slices.Sorted(maps.Keys(tags)) {
		switch value := tags[key]; {
		case key == "" || len([]rune(key)) > maxTagKey || len([]rune(value)) > maxTagValue || !tagText.MatchString(key+value):
			return invalidf("Invalid tag %.200q: a key has 1 to %d and a value up to %d letters, digits, spaces or _.:/=+-@", key, maxTagKey, maxTagValue)
		case strings.HasPrefix(strings.ToLower(key), "aws:"):
			return invalidf("Invalid tag %q: the prefix aws: is reserved", key)
		}
		if err := validate.SettingTagKey(validate.Trigger, key); err != nil {
			return invalidf("Invalid tag %q: %v", key, err)
		}
	}
	return nil
}

// tagged returns the mapping that a tag operation names by its ARN.
func (a *API) tagged(ctx context.Context, r *awsjson.Request, resource string, change Change) (Mapping, error) {
	uuid, ok := strings.CutPrefix(resource, a.mappingARN(""))
	if !ok {
		return Mapping{}, invalidf("Only event source mappings have tags: %s", a.mappingARN("UUID"))
	}
	return a.authorizedTagging(ctx, r, uuid, change)
}

func (a *API) editTags(ctx context.Context, r *awsjson.Request, resource string, change Change) error {
	m, err := a.tagged(ctx, r, resource, change)
	if err != nil {
		return err
	}
	// The tags may have changed since the request was first authorized.
	change.Check = func(current Mapping) error {
		n := a.onMapping(r.Operation, current)
		n.SetTags, n.RemoveTags = change.SetTags, change.RemoveTags
		return access.Require(ctx, n)
	}
	if _, sets := change.SetTags[LocalWritesTag]; !sets && !slices.Contains(change.RemoveTags, LocalWritesTag) {
		_, err = a.o.Triggers.Update(ctx, m.UUID, change)
		return err
	}
	// This tag selects records, so it needs the same permissions as a filter.
	if err = access.Require(ctx, a.onMapping("UpdateEventSourceMapping", m)); err == nil {
		_, err = a.update(ctx, m, change)
	}
	return err
}

type tagList struct{ Tags map[string]string }

func (a *API) listTags(ctx context.Context, r *awsjson.Request, in *struct{ Resource string }) (*tagList, error) {
	m, err := a.tagged(ctx, r, in.Resource, Change{})
	if err != nil {
		return nil, err
	}
	if m.Tags == nil {
		m.Tags = map[string]string{}
	}
	return &tagList{m.Tags}, nil
}

type tagInput struct {
	Resource string
	Tags     map[string]string
}

func (a *API) tagResource(ctx context.Context, r *awsjson.Request, in *tagInput) (*struct{}, error) {
	if in.Tags == nil {
		return nil, awsjson.Validationf("Tags is required")
	}
	if err := checkTags(in.Tags); err != nil {
		return nil, err
	}
	return nil, a.editTags(ctx, r, in.Resource, Change{SetTags: in.Tags})
}

type untagInput struct {
	Resource string
	TagKeys  []string
}

func (a *API) untagResource(ctx context.Context, r *awsjson.Request, in *untagInput) (*struct{}, error) {
	return nil, a.editTags(ctx, r, in.Resource, Change{RemoveTags: in.TagKeys})
}
