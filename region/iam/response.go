package iam

import (
	"cmp"
	"encoding/base64"
	"encoding/xml"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// element is a part of an XML response.
type element struct {
	XMLName  xml.Name
	Text     string    `xml:",chardata"`
	Children []element `xml:",any"`
}

func text(name, value string) element { return element{XMLName: xml.Name{Local: name}, Text: value} }

func group(name string, children ...element) element {
	return element{XMLName: xml.Name{Local: name}, Children: children}
}

func date(name string, t time.Time) element { return text(name, t.UTC().Format(time.RFC3339)) }

// document is a policy, which IAM returns URL-encoded.
func document(name, policy string) element {
	return text(name, strings.ReplaceAll(url.QueryEscape(policy), "+", "%20"))
}

const defaultMaxItems = 100

// page returns the items that a request asks for, in the order of their distinct keys, and the elements that
// lead to the next page. A marker is a key, so changes between two pages neither skip nor repeat other items.
func page[T any](c *call, items []T, key func(T) string) ([]T, []element, error) {
	after, err := base64.RawURLEncoding.DecodeString(c.form.Get("Marker"))
	if err != nil {
		return nil, nil, violates("Marker", "be the marker of an earlier response")
	}
	type keyed struct {
		key  string
		item T
	}
	var rest []keyed
	for _, item := range items {
		if k := key(item); k > string(after) {
			rest = append(rest, keyed{k, item})
		}
	}
	slices.SortFunc(rest, func(a, b keyed) int { return strings.Compare(a.key, b.key) })
	limit, _ := strconv.Atoi(c.form.Get("MaxItems")) // it has been validated
	limit = cmp.Or(limit, defaultMaxItems)
	next := []element{text("IsTruncated", strconv.FormatBool(len(rest) > limit))}
	if len(rest) > limit {
		rest = rest[:limit]
		next = append(next, text("Marker", base64.RawURLEncoding.EncodeToString([]byte(rest[limit-1].key))))
	}
	items = nil
	for _, k := range rest {
		items = append(items, k.item)
	}
	return items, next, nil
}

// listing returns the result of an action that lists items under a name.
func listing[T any](c *call, name string, items []T, key func(T) string, member func(T) element) ([]element, error) {
	items, next, err := page(c, items, key)
	list := group(name)
	for _, item := range items {
		list.Children = append(list.Children, member(item))
	}
	return append(next, list), err
}

func itself(s string) string { return s }
