package project

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/transfer/format"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/textfile"
)

const (
	// headBytes is how much of a file decides on its format.
	headBytes = 256 << 10
	// maxFileBytes limits the files that are read into memory.
	maxFileBytes = 256 << 20
)

// Items reads the items of one file. Its methods are those of format.Reader.
type Items interface {
	Next() (item.Encoded, error)
	Line() int64
	Skipped() string
	Close()
}

// Selection says whose items to take from a file that names tables.
type Selection struct {
	Table string
	// Section takes only the section called Table, and Rest only the items outside sections. Neither warns of what
	// it leaves out, which the caller reads too.
	Section, Rest bool
	// Inferred refuses the items of other tables, which a large file can have where nobody has looked.
	Inferred bool
	// Partial accepts the first pages of a Scan or Query, which make a seed but no complete import.
	Partial bool
	// Buffers makes binary values of the attributes that are Buffers of Node.js, as serverless-dynamodb does.
	Buffers bool
}

// OpenItems reads an array or lines of JSON objects, the input of batch-write-item, a Workbench model, or any
// file of package format. o.Keys is required.
//
// The partition key tells plain JSON from DynamoDB JSON. A key cannot be a map, so an item is in DynamoDB JSON
// exactly if its key is an object. In a plain item, {"S":"a"} is a map.
func OpenItems(file io.Reader, o format.Options, s Selection) (Items, error) {
	in := bufio.NewReaderSize(file, headBytes)
	head, err := in.Peek(headBytes)
	if err != nil && err != io.EOF {
		return nil, err
	}
	key := o.Keys[0].Name
	o.Partial = s.Partial
	if o.Format != "" && o.Format != format.JSON || !isSeedJSON(decodeHead(head), key) {
		return format.NewReader(in, o)
	}
	text, err := decodeAll(in)
	if err != nil {
		return nil, err
	}
	return &jsonItems{values: jsonValues{parser: newJSONParser("", text)}, key: key, selection: s}, nil
}

// decodeHead returns as much text as the start of a file yields. Reading the whole file reports any error.
func decodeHead(head []byte) []byte {
	r, err := format.Text(bytes.NewReader(head))
	if err != nil {
		return nil
	}
	text, _ := io.ReadAll(io.LimitReader(r, headBytes))
	return bytes.TrimLeft(text, "\ufeff")
}

func decodeAll(file io.Reader) ([]byte, error) {
	r, err := format.Text(file)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(io.LimitReader(r, maxFileBytes+1))
	if err != nil {
		return nil, err
	} else if len(text) > maxFileBytes {
		return nil, fmt.Errorf("the file has more than %d MiB, the limit for its format: split it", maxFileBytes>>20)
	}
	return textfile.Decode(text)
}

// envelopes are the members with which a record of an export or the output of Scan can begin.
var envelopes = []string{
	"Item", "Keys", "NewImage", "OldImage", "Metadata", "Record", "Items", "Count", "ScannedCount", "ConsumedCapacity", "LastEvaluatedKey", "NextToken",
}

// isSeedJSON reports whether a text is JSON other than that of package format.
func isSeedJSON(head []byte, key string) bool {
	if !jsonStart.Match(head) {
		return false
	}
	first, _ := newJSONParser("", head).value(0) // the head may end inside it
	if first.is(listKind) {
		return true
	} else if len(first.names()) == 0 {
		return false
	}
	// Package format reads only DynamoDB JSON, and only what an export has beside an item.
	if firstOf(first.get("Items")).get(key).scalar() || first.get("Item", key).scalar() ||
		first.get("Item") != nil && cmp.Or(first.get("ConsumedCapacity"), first.get("ResponseMetadata")) != nil {
		return true
	}
	return !slices.Contains(envelopes, first.keys[0].text) || first.get(key) != nil && !slices.Contains(envelopes, key) || isBatch(first) ||
		first.get(key).is(stringKind) || first.get(key).is(numberKind) && !first.get("Items").is(listKind)
}

// section is the items of one table, in a file that names tables.
type section struct {
	name  *node
	items []*node
}

func isBatch(root *node) bool { return batchSections(root) != nil }

func isBatchWrite(root *node) bool { return writeSections(root) != nil }

// batchSections reads the input of batch-write-item, transact-write-items or put-item, or the output of
// batch-get-item. It returns nil for anything else.
func batchSections(root *node) (sections []section) {
	if responses := root.get("Responses"); responses.is(mapKind) && root.get("UnprocessedKeys").is(mapKind) {
		for i, name := range responses.keys {
			sections = append(sections, section{name, responses.children[i].elements()})
		}
		return sections
	}
	requests := []*node{root}
	if all := root.get("TransactItems"); all.is(listKind) {
		requests = all.children
	}
	for _, request := range requests {
		if request.is(mapKind) && len(request.keys) == 1 && request.get("Put") != nil {
			request = request.children[0]
		}
		name, item := request.get("TableName"), request.get("Item")
		if !name.is(stringKind) || len(item.names()) == 0 || !item.children[0].is(mapKind) || slices.ContainsFunc(request.keys, isNotOfPut) {
			return writeSections(root)
		}
		sections = append(sections, section{name, []*node{item}})
	}
	return sections
}

func isNotOfPut(key *node) bool {
	return key.text != "TableName" && key.text != "Item" && !strings.HasPrefix(key.text, "Return") && !strings.Contains(key.text, "Expression")
}

// writeSections reads the argument of --request-items, or a whole request.
func writeSections(root *node) (sections []section) {
	if requests := root.get("RequestItems"); requests.is(mapKind) {
		root = requests
	}
	found := false
	for i, name := range root.names() {
		list := root.children[i]
		if !list.is(listKind) {
			return nil
		}
		found = found || len(list.children) > 0 && (list.children[0].get("PutRequest").is(mapKind) || list.children[0].get("DeleteRequest").is(mapKind))
		sections = append(sections, section{name, list.children})
	}
	if !found {
		return nil
	}
	return sections
}

// jsonItems reads a sequence of JSON values, each an item, an array of items, or a document with sections.
type jsonItems struct {
	values    jsonValues
	key       string
	selection Selection

	pending []*node
	line    int
	notes   []string
}

func (j *jsonItems) Line() int64     { return int64(j.line) }
func (j *jsonItems) Skipped() string { return strings.Join(j.notes, "; ") }
func (j *jsonItems) Close()          {}

func (j *jsonItems) Next() (it item.Encoded, err error) {
	n, err := j.next()
	if err == nil {
		j.line = n.Line
		it, err = j.encode(n)
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return nil, &format.Error{Line: int64(e.Line), Message: e.Cause, Skippable: n != nil}
	}
	return it, err
}

func (j *jsonItems) next() (*node, error) {
	for len(j.pending) == 0 {
		n, err := j.values.next()
		if err == nil {
			j.pending, err = j.itemsOf(n)
		}
		if err != nil {
			return nil, err
		}
	}
	n := j.pending[0]
	j.pending = j.pending[1:]
	return n, nil
}

func (j *jsonItems) itemsOf(n *node) (items []*node, _ error) {
	sections := batchSections(n)
	if isWorkbench(n) && n.get(j.key) == nil {
		for _, table := range n.get("DataModel").children {
			samples := workbenchItems(table)
			for i, sample := range samples {
				if sample.get(j.key).is(mapKind) {
					samples[i] = sample.mapped(typedValue)
				}
			}
			sections = append(sections, section{table.get("TableName"), samples})
		}
	}
	if sections == nil && j.selection.Section || sections != nil && j.selection.Rest {
		return nil, nil
	} else if sections == nil {
		return j.unwrap(n)
	}
	var others []string
	for _, s := range sections {
		if s.name.str() == j.selection.Table {
			items = append(items, s.items...)
		} else {
			others = append(others, s.name.str())
		}
	}
	note := "skipped the items for " + strings.Join(others, ", ")
	switch {
	case len(others) == 0 || j.selection.Section:
		return items, nil
	case j.selection.Inferred:
		return nil, n.errorf("the items for %s follow those of %s: move them to a file of their own", strings.Join(others, ", "), j.selection.Table)
	case len(sections) == 1:
		items, note = sections[0].items, "its items are meant for the table "+others[0]
	case len(others) == len(sections):
		return nil, n.errorf("the file has items for %s, but not for %s", strings.Join(others, ", "), j.selection.Table)
	}
	if !slices.Contains(j.notes, note) {
		j.notes = append(j.notes, note)
	}
	return items, nil
}

// unwrap returns the items in the output of scan, query, execute-statement, get-item or transact-get-items, or else n.
func (j *jsonItems) unwrap(n *node) ([]*node, error) {
	list := cmp.Or(n.get("Items"), n.get("Responses"))
	switch {
	case n.get(j.key) != nil:
	case list.is(listKind):
		more := !n.get("LastEvaluatedKey").absent() || !n.get("NextToken").absent()
		if more && !j.selection.Partial && len(j.values.parser.rest()) == 0 {
			return nil, n.errorf("the output is incomplete, since it ends with a pagination token")
		}
		return slices.DeleteFunc(list.children, func(e *node) bool { return list == n.get("Responses") && e.is(mapKind) && len(e.keys) == 0 }), nil
	case n.get("Item", j.key) != nil && len(n.without("Item", "ConsumedCapacity", "ResponseMetadata", "$metadata").keys) == 0:
		return []*node{n.get("Item")}, nil
	}
	return []*node{n}, nil
}

func (j *jsonItems) encode(n *node) (item.Encoded, error) {
	for len(n.keys) == 1 && n.keys[0].text != j.key && n.children[0].is(mapKind) {
		if name := n.keys[0].text; name == "DeleteRequest" {
			return nil, n.errorf("a DeleteRequest cannot be loaded")
		} else if name != "PutRequest" && name != "Item" {
			break
		}
		n = n.children[0]
	}
	if !n.is(mapKind) {
		return nil, n.mismatch("an item", "an object")
	} else if n.get(j.key) == nil {
		return nil, n.errorf("the item lacks the partition key %q", j.key)
	}
	typed := n.get(j.key).is(mapKind)
	if j.selection.Buffers && slices.ContainsFunc(n.children, func(v *node) bool { return buffer(v) != nil }) {
		n, typed = n.mapped(func(v *node) *node { return cmp.Or(buffer(v), withType(v)) }), true
	}
	text, err := appendJSON(nil, n, !typed)
	if err != nil {
		return nil, err
	}
	it, err := awsjson.EncodeItem(text)
	if err != nil && typed {
		return nil, n.errorf("the key %q is an object, so the item must be DynamoDB JSON: %.200s", j.key, awsjson.ExceptionOf(err).Message)
	} else if err != nil {
		return nil, n.errorf("%.200s", awsjson.ExceptionOf(err).Message)
	}
	if size, _ := it.Size(); size > item.MaxSize {
		return nil, n.errorf("%s (400 KB)", item.TooLarge().Message)
	}
	return it, nil
}

// buffer returns the DynamoDB JSON for what JSON.stringify makes of a Buffer, or nil for any other value.
func buffer(n *node) *node {
	if n.get("type").str() != "Buffer" || !n.get("data").is(listKind) {
		return nil
	}
	var data []byte
	for _, element := range n.get("data").children {
		b, err := strconv.ParseUint(element.str(), 10, 8)
		if err != nil {
			return element.invalid("%s", element.mismatch("a Buffer's element", "a number from 0 to 255").Cause)
		}
		data = append(data, byte(b))
	}
	return (&node{Position: n.Position, kind: mapKind}).with("B", n.Position.text(base64.StdEncoding.EncodeToString(data)))
}

// appendJSON writes a value. With addTypes, it turns the plain children of n into DynamoDB JSON.
func appendJSON(text []byte, n *node, addTypes bool) (_ []byte, err error) {
	switch {
	case n.kind == invalidKind:
		return nil, n.errorf("%s", n.text)
	case n.kind == stringKind, n.kind == numberKind && addTypes:
		return awsjson.AppendString(text, n.text), nil
	case n.kind == nullKind && addTypes:
		return append(text, "true"...), nil
	case n.kind == nullKind:
		return append(text, "null"...), nil
	case n.scalar():
		return append(text, n.text...), nil
	}
	brackets, seen := "[]", map[string]bool{}
	if n.kind == mapKind {
		brackets = "{}"
	}
	text = append(text, brackets[0])
	for i, child := range n.children {
		if i > 0 {
			text = append(text, ',')
		}
		if n.kind == mapKind {
			key := n.keys[i]
			if seen[key.text] {
				return nil, key.errorf("the member %.60q appears twice", key.text)
			}
			if text, err = appendJSON(text, key, false); err != nil {
				return nil, err
			}
			text, seen[key.text] = append(text, ':'), true
		}
		if addTypes {
			text = append(text, `{"`+typeNames[child.kind]+`":`...)
		}
		if text, err = appendJSON(text, child, addTypes); err != nil {
			return nil, err
		}
		if addTypes {
			text = append(text, '}')
		}
	}
	return append(text, brackets[1]), nil
}

var typeNames = map[kind]string{nullKind: "NULL", stringKind: "S", numberKind: "N", boolKind: "BOOL", listKind: "L", mapKind: "M"}
