package autoscaling

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	aas "github.com/aws/aws-sdk-go-v2/service/applicationautoscaling"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/store"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
)

const (
	maxTags           = 50
	maxUntagKeys      = 200
	maxTagKeyLength   = 128
	maxTagValueLength = 256
	maxARNLength      = 1011

	arnPattern  = `^arn:.+:application-autoscaling:.+:[0-9]+:scalable-target\/[a-zA-Z0-9-]+$`
	tooManyTags = "A scalable target can have at most 50 tags"
)

func checkTags(tags map[string]string) error {
	var c validate.Set
	for _, key := range slices.Sorted(maps.Keys(tags)) {
		if strings.HasPrefix(strings.ToLower(key), "aws:") {
			return awsjson.Validationf("Tag keys cannot begin with aws:")
		}
		c.Length(tables.Text(&key), "tags.key", 1, maxTagKeyLength)
		c.Length(tables.Text(new(tags[key])), "tags.value", 0, maxTagValueLength)
		if err := c.Err(); err != nil {
			return err
		}
		if err := validate.SettingTagKey(validate.Other, key); err != nil {
			return awsjson.Validationf("Invalid tag %q: %v", key, err)
		}
	}
	return nil
}

// checkARN reports the violations in c together with those of a ResourceARN.
func checkARN(arn *string, c *validate.Set) error {
	c.Present(arn != nil, "resourceARN")
	c.Length(tables.Text(arn), "resourceARN", 1, maxARNLength)
	c.Match(tables.Text(arn), "resourceARN", arnPattern)
	return c.Err()
}

func (a *API) findARN(ctx context.Context, arn string) (store.Target, error) {
	state, err := a.state(ctx)
	if err != nil {
		return store.Target{}, err
	}
	if t, ok := a.targetWithARN(state, arn); ok {
		return t, nil
	}
	return store.Target{}, awsjson.NewException("ResourceNotFoundException", "No scalable target found for ARN: %s", arn)
}

func (a *API) targetWithARN(state *catalog.State, arn string) (store.Target, bool) {
	for _, t := range a.targets(state) {
		if a.targetARN(t) == arn {
			return t, true
		}
	}
	return store.Target{}, false
}

func (a *API) tag(ctx context.Context, in *aas.TagResourceInput) (*empty, error) {
	var c validate.Set
	c.Present(in.Tags != nil, "tags")
	if err := cmp.Or(checkARN(in.ResourceARN, &c), checkTags(in.Tags)); err != nil {
		return nil, err
	}
	t, err := a.findARN(ctx, *in.ResourceARN)
	if err != nil {
		return nil, err
	}
	return &empty{}, a.env.Store.Update(ctx, t, func(r *store.Record) error {
		if err := authorizeTagChange(ctx, *in.ResourceARN, r, access.Need{Action: "TagResource", SetTags: in.Tags}); err != nil {
			return err
		}
		if r.Tags == nil {
			r.Tags = map[string]string{}
		}
		maps.Copy(r.Tags, in.Tags)
		if len(r.Tags) > maxTags {
			return awsjson.NewException("TooManyTagsException", tooManyTags)
		}
		return nil
	})
}

func (a *API) untag(ctx context.Context, in *aas.UntagResourceInput) (*empty, error) {
	var c validate.Set
	c.Present(in.TagKeys != nil, "tagKeys")
	c.RequireUnshown(len(in.TagKeys) <= maxUntagKeys, "tagKeys", "Member must have length less than or equal to 200")
	for _, key := range in.TagKeys[:min(len(in.TagKeys), maxUntagKeys)] {
		c.Length(tables.Text(&key), "tagKeys", 1, maxTagKeyLength)
	}
	if err := checkARN(in.ResourceARN, &c); err != nil {
		return nil, err
	}
	t, err := a.findARN(ctx, *in.ResourceARN)
	if err != nil {
		return nil, err
	}
	return &empty{}, a.env.Store.Update(ctx, t, func(r *store.Record) error {
		if err := authorizeTagChange(ctx, *in.ResourceARN, r, access.Need{Action: "UntagResource", RemoveTags: in.TagKeys}); err != nil {
			return err
		}
		for _, key := range in.TagKeys {
			delete(r.Tags, key)
		}
		return nil
	})
}

func (a *API) listTags(ctx context.Context, in *aas.ListTagsForResourceInput) (*aas.ListTagsForResourceOutput, error) {
	if err := checkARN(in.ResourceARN, new(validate.Set)); err != nil {
		return nil, err
	}
	t, err := a.findARN(ctx, *in.ResourceARN)
	if err != nil {
		return nil, err
	}
	r, err := a.env.Store.Get(ctx, t)
	if err != nil {
		return nil, err
	}
	out := &aas.ListTagsForResourceOutput{Tags: map[string]string{}}
	maps.Copy(out.Tags, r.Tags)
	return out, nil
}
