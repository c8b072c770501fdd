package iam

import (
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
)

const maxTags = 50

func addTags(all map[string]action) {
	for k, noun := range nouns {
		all["Tag"+noun] = writing(k, "Tags!", tagEntity)
		all["Untag"+noun] = writing(k, "TagKeys!", untagEntity)
		all["List"+noun+"Tags"] = reading(k, paged, func(c *call, t target) ([]element, error) {
			tags := t.Tags()
			return listing(c, "Tags", slices.Collect(maps.Keys(tags)), itself, func(key string) element { return describeTag(key, tags[key]) })
		})
	}
}

func tagsOf(form url.Values) map[string]string {
	tags := map[string]string{}
	for i, key := range members(form, "Tags", ".Key") {
		tags[key] = form.Get(memberName("Tags", i, ".Value"))
	}
	return tags
}

// checkTags validates the tags that a request sets on an entity of a kind.
func checkTags(k identity.Kind, form url.Values) error {
	keys, tags, seen := members(form, "Tags", ".Key"), tagsOf(form), map[string]bool{}
	if len(keys) > maxTags {
		return violates("Tags", "have length less than or equal to 50")
	}
	for _, key := range keys {
		name := key
		if k != identity.Policy {
			name = strings.ToLower(key)
		}
		switch {
		case !identity.IsTagKey(key) || !identity.IsTagValue(tags[key]):
			return violates("Tags", "have keys of 1 to 128 and values of up to 256 letters, digits, spaces or _.:/=+-@")
		case strings.HasPrefix(strings.ToLower(key), "aws:"):
			return invalidInput("Tag keys beginning with aws: are reserved for system use.")
		case seen[name]:
			return invalidInput("Duplicate tag keys found. Please note that Tag keys are case insensitive.")
		}
		if err := validate.SettingTagKey(validate.Other, key); err != nil {
			return invalidInput("Invalid tag %q: %v", key, err)
		}
		seen[name] = true
	}
	return nil
}

func tagEntity(c *call, t target) ([]element, error) {
	if err := checkTags(t.Kind(), c.form); err != nil {
		return nil, err
	}
	tagged := c.edit(t, func(d *identity.Draft) {
		for key, value := range tagsOf(c.form) {
			d.Tag(key, value)
		}
	})
	if len(tagged.Tags()) > max(maxTags, len(t.Tags())) {
		return nil, limitExceeded("The number of tags has reached the maximum limit.")
	}
	return nil, nil
}

func untagEntity(c *call, t target) ([]element, error) {
	keys := members(c.form, "TagKeys", "")
	if len(keys) > maxTags || slices.ContainsFunc(keys, func(key string) bool { return !identity.IsTagKey(key) }) {
		return nil, violates("TagKeys", "have up to 50 keys of 1 to 128 letters, digits, spaces or _.:/=+-@")
	}
	c.edit(t, func(d *identity.Draft) {
		for _, key := range keys {
			d.Untag(key)
		}
	})
	return nil, nil
}

func describeTag(key, value string) element {
	return group("member", text("Key", key), text("Value", value))
}

func describeTags(tags map[string]string) element {
	list := group("Tags")
	for _, key := range slices.Sorted(maps.Keys(tags)) {
		list.Children = append(list.Children, describeTag(key, tags[key]))
	}
	return list
}
