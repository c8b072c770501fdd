package migrate

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws/arn"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// resourceName is the parts of the ARN of a table or stream. label is empty for a table.
type resourceName struct{ partition, region, account, table, label string }

func parseResourceName(text string) (_ resourceName, ok bool) {
	a, err := arn.Parse(text)
	rest, isTable := strings.CutPrefix(a.Resource, "table/")
	table, part, _ := strings.Cut(rest, "/")
	label, isStream := strings.CutPrefix(part, "stream/")
	if !isStream {
		label = ""
	}
	return resourceName{a.Partition, a.Region, a.AccountID, table, label}, err == nil && a.Service == "dynamodb" && isTable
}

// place lists the resources to which the policy of a table or stream applies.
func (n resourceName) place(indexes []string) policy.Place {
	table := fmt.Sprintf("arn:%s:dynamodb:%s:%s:table/%s", n.partition, n.region, n.account, n.table)
	p := policy.Place{Region: n.region, Table: n.table, ARNs: []string{table + "/stream/" + n.label}}
	if n.label == "" {
		p.ARNs = []string{table}
		for _, index := range indexes {
			p.ARNs = append(p.ARNs, table+"/index/"+index)
		}
	}
	return p
}

// rewritePolicy adapts the policy of a table or stream to its copy, and fails if a statement would apply
// differently there. fromARN is empty if only the policy says what it was written for.
func rewritePolicy(text, fromARN, toARN string, indexes []string) (string, error) {
	to, ok := parseResourceName(toARN)
	if !ok {
		return "", fmt.Errorf("the target has the invalid ARN %q", toARN)
	}
	from, known := parseResourceName(fromARN)
	if known && from == to {
		return text, nil
	}
	document, err := decodePolicy(text)
	if err != nil {
		return "", err
	}
	if !known {
		from = inferResourceName(document, to)
	}
	rewritten := encodePolicy(mapStrings(document, "", func(key, value string) string { return from.rewrite(key, value, to) }))
	if err := policy.CheckCopy(text, rewritten, from.place(indexes), to.place(indexes)); err != nil || known {
		return rewritten, err
	}
	return rewritten, policy.CheckDenies(rewritten, to.place(indexes))
}

// inferResourceName takes each part from the first resource that has it without a wildcard, or else from the target.
func inferResourceName(document map[string]any, to resourceName) resourceName {
	var from resourceName
	take := func(part *string, value string) {
		if *part == "" && !strings.ContainsAny(value, "*?$") {
			*part = value
		}
	}
	for _, statement := range asList(document["Statement"]) {
		s, _ := statement.(map[string]any)
		for _, resource := range slices.Concat(asList(s["Resource"]), asList(s["NotResource"])) {
			text, _ := resource.(string)
			if n, ok := parseResourceName(text); ok {
				take(&from.partition, n.partition)
				take(&from.region, n.region)
				take(&from.account, n.account)
				take(&from.table, n.table)
				take(&from.label, n.label)
			}
		}
	}
	if to.label == "" {
		from.label = ""
	}
	return resourceName{
		cmp.Or(from.partition, to.partition), cmp.Or(from.region, to.region), cmp.Or(from.account, to.account),
		cmp.Or(from.table, to.table), cmp.Or(from.label, to.label),
	}
}

// rewrite adapts the value of a policy's element or condition key.
func (n resourceName) rewrite(key, value string, to resourceName) string {
	key = strings.ToLower(key)
	if value == n.account && (key == "aws" || strings.HasPrefix(key, "aws:") && strings.HasSuffix(key, "account")) {
		return to.account
	}
	a, err := arn.Parse(value)
	if err != nil || strings.HasPrefix(key, "dynamodb:") || strings.Contains(key, "tag/") {
		return value // items and tags keep their values
	}
	replace := func(part *string, old, with string) {
		if *part == old {
			*part = with
		}
	}
	replace(&a.Partition, n.partition, to.partition)
	replace(&a.AccountID, n.account, to.account)
	if parts := strings.Split(a.Resource, "/"); a.Service == "dynamodb" {
		replace(&a.Region, n.region, to.region)
		if len(parts) > 1 {
			replace(&parts[1], n.table, to.table)
		}
		if len(parts) > 3 && parts[2] == "stream" {
			replace(&parts[3], n.label, to.label)
		}
		a.Resource = strings.Join(parts, "/")
	}
	return a.String()
}

// mapStrings replaces each string in a JSON value. key is that of the innermost object's member.
func mapStrings(value any, key string, f func(key, value string) string) any {
	switch v := value.(type) {
	case string:
		return f(key, v)
	case []any:
		for i := range v {
			v[i] = mapStrings(v[i], key, f)
		}
	case map[string]any:
		for key := range v {
			v[key] = mapStrings(v[key], key, f)
		}
	}
	return value
}

func decodePolicy(text string) (document map[string]any, _ error) {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&document); err != nil || document == nil {
		return nil, errors.New("it is not a JSON object")
	}
	return document, nil
}

func encodePolicy(value any) string {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false) // escapes count towards a policy's size
	_ = e.Encode(value)    // it was decoded from JSON
	return strings.TrimSpace(b.String())
}

func asList(value any) []any {
	if list, ok := value.([]any); ok || value == nil {
		return list
	}
	return []any{value}
}

// statement is in a form that does not depend on how a server prints it.
type statement struct {
	text string
	deny bool
}

// statementsOf returns none for an empty text.
func statementsOf(text string) (all []statement, _ error) {
	if text == "" {
		return nil, nil
	}
	if normal, err := policy.Normalize(text, math.MaxInt); err == nil { // AWS has elements that it refuses
		text = normal
	}
	document, err := decodePolicy(text)
	if err != nil {
		return nil, err
	}
	for _, value := range asList(document["Statement"]) {
		s, _ := value.(map[string]any)
		delete(s, "Sid")
		all = append(all, statement{encodePolicy(sortLists(s)), s["Effect"] != "Allow"})
	}
	return all, nil
}

func sortLists(value any) any {
	switch v := value.(type) {
	case []any:
		slices.SortFunc(v, func(a, b any) int { return cmp.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
	case map[string]any:
		for _, member := range v {
			sortLists(member)
		}
	}
	return value
}

// testsTags reports whether a policy depends on the tags of its resource.
func testsTags(text string) bool { return strings.Contains(strings.ToLower(text), "aws:resourcetag") }
