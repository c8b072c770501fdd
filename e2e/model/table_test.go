package model

import (
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// DynamoDB's limits. They are repeated here so that a wrong one in the server shows.
const (
	maxItem        = 400 << 10
	maxHashKey     = 2048
	maxRangeKey    = 1024
	maxName        = 65535
	maxSchemaName  = 255
	maxDepth       = 32
	maxTransaction = 4 << 20
	maxGSIs        = 20
	maxLSIs        = 5
)

// kind is a set of table kinds.
type kind int

const (
	regional kind = 1 << iota
	global
	strong
	anyKind = regional | global | strong
)

func (k kind) String() string {
	return map[kind]string{regional: "regional", global: "global", strong: "strong"}[k]
}

type attribute struct{ name, kind string }

// keySchema is the key of a table or an index.
type keySchema struct{ hash, sort []attribute }

func (k keySchema) attributes() []attribute { return slices.Concat(k.hash, k.sort) }

func (k keySchema) names() (names []string) {
	for _, a := range k.attributes() {
		names = append(names, a.name)
	}
	return names
}

// covers reports whether an item has a complete and valid key. The size limits apply
// to the attributes of a multi-attribute key together.
func (k keySchema) covers(it item) bool {
	fits := func(attributes []attribute, room int) bool {
		for _, a := range attributes {
			v := it[a.name]
			if room -= v.size; v.kind != a.kind || v.size == 0 || room < 0 {
				return false
			}
		}
		return true
	}
	return fits(k.hash, maxHashKey) && fits(k.sort, maxRangeKey)
}

func (k keySchema) elements() (elements []object) {
	for _, a := range k.hash {
		elements = append(elements, object{"AttributeName": a.name, "KeyType": "HASH"})
	}
	for _, a := range k.sort {
		elements = append(elements, object{"AttributeName": a.name, "KeyType": "RANGE"})
	}
	return elements
}

type index struct {
	keySchema
	name       string
	local      bool
	projection string
	included   []string
}

func (x index) definition() object {
	projection := object{"ProjectionType": x.projection}
	if x.projection == "INCLUDE" {
		projection["NonKeyAttributes"] = x.included
	}
	return object{"IndexName": x.name, "KeySchema": x.elements(), "Projection": projection}
}

// table is the model of a table: what every region must show once replication is idle.
type table struct {
	keySchema
	name    string
	kind    kind
	indexes []index
	ttl     bool
	// regions have a replica. Requests go to the first, so that they do not conflict.
	regions []*local.Region
	witness *local.Region
	items   map[string]item // by id
	// loaded is set while background clients write items that the model lacks.
	loaded bool
}

func (t *table) home() *local.Region { return t.regions[0] }

func (t *table) key(it item) item { return it.only(t.names()) }

func (t *table) id(it item) (id string) {
	for _, name := range t.names() {
		id += it[name].json
	}
	return id
}

func (t *table) rawID(it rawItem) (id string) {
	for _, name := range t.names() {
		id += canonical(it[name])
	}
	return id
}

func (t *table) get(key item) item { return t.items[t.id(key)] }

func (t *table) put(items ...item) {
	for _, it := range items {
		t.items[t.id(it)] = it
	}
}

func (t *table) delete(key item) { delete(t.items, t.id(key)) }

// sorted returns the items in an order that depends on the seed alone.
func (t *table) sorted() (items []item) {
	for _, id := range slices.Sorted(maps.Keys(t.items)) {
		items = append(items, t.items[id])
	}
	return items
}

func (t *table) gsis() []index {
	return slices.DeleteFunc(slices.Clone(t.indexes), func(x index) bool { return x.local })
}

// accepts reports whether an item is legal. Generators give an item all attributes of
// an index key or none.
func (t *table) accepts(it item) bool {
	for name, v := range it {
		if name == "" || len(name) > maxName || v.depth > maxDepth {
			return false
		}
	}
	for _, x := range t.indexes {
		if names := x.names(); len(it.only(names)) == len(names) && !x.covers(it) {
			return false
		}
	}
	return t.covers(it) && it.size() <= maxItem
}

// indexed is the content of an index, by id.
func (t *table) indexed(x index) map[string]item {
	projected := slices.Concat(t.names(), x.names(), x.included)
	entries := map[string]item{}
	for id, it := range t.items {
		switch {
		case !x.covers(it):
		case x.projection == "ALL":
			entries[id] = it
		default:
			entries[id] = it.only(projected)
		}
	}
	return entries
}

func attributeDefinitions(attributes []attribute) (definitions []object) {
	for i, a := range attributes {
		if !slices.Contains(attributes[:i], a) {
			definitions = append(definitions, object{"AttributeName": a.name, "AttributeType": a.kind})
		}
	}
	return definitions
}

// definition is the body of CreateTable.
func (t *table) definition() object {
	body := object{"TableName": t.name, "BillingMode": "PAY_PER_REQUEST", "KeySchema": t.elements()}
	attributes := t.attributes()
	for _, x := range t.indexes {
		member := "GlobalSecondaryIndexes"
		if x.local {
			member = "LocalSecondaryIndexes"
		}
		others, _ := body[member].([]object)
		body[member] = append(others, x.definition())
		attributes = append(attributes, x.attributes()...)
	}
	body["AttributeDefinitions"] = attributeDefinitions(attributes)
	return body
}
