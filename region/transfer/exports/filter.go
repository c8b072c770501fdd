package exports

import (
	"slices"

	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/query"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// maxFilterBytes limits a Filter's JSON, which has to fit into a job's record beside the schema.
const maxFilterBytes = 64 << 10

// Filter is DynamoDB's FilterSpecification.
type Filter struct {
	KeyCondition *string           `json:"keyCondition,omitempty"`
	Condition    *string           `json:"condition,omitempty"`
	Projection   *string           `json:"projection,omitempty"`
	Names        map[string]string `json:"names,omitempty"`
	// Values has the placeholders of values as its attribute names.
	Values item.Encoded `json:"values,omitempty"`
}

// selection is a parsed Filter. The zero selection takes everything.
type selection struct {
	// keys is nil without a key condition.
	keys       *archive.Range
	condition  *expr.Condition
	projection *expr.Projection
}

// compile parses and checks a filter, which may be nil, as Query and Scan would.
func (f *Filter) compile(t *schema.Table) (s selection, err error) {
	if f == nil {
		return s, nil
	}
	if size := len(encode(f)); size > maxFilterBytes {
		return s, storage.Validationf("FilterSpecification takes %d bytes, and the limit is %d", size, maxFilterBytes)
	}
	b := &expr.Bindings{Names: f.Names}
	if f.Values != nil {
		values, err := f.Values.Decode()
		if err != nil {
			return s, storage.Validationf("FilterSpecification has invalid ExpressionAttributeValues: %v", err)
		}
		b.Values = map[string]item.Value{}
		for _, a := range values.All() {
			b.Values[a.Name] = a.Value
		}
	}
	keyCondition, err := parse(expr.ParseKeyExpression, f.KeyCondition, b)
	if err != nil {
		return s, err
	}
	if s.condition, err = parse(expr.ParseFilter, f.Condition, b); err != nil {
		return s, err
	}
	if s.projection, err = parse(expr.ParseProjection, f.Projection, b); err != nil {
		return s, err
	}
	if err := b.Unused(); err != nil || keyCondition == nil {
		return s, err
	}
	if s.keys, err = keyRange(t, keyCondition); err != nil || s.condition == nil {
		return s, err
	}
	for _, path := range s.condition.Paths() {
		if slices.ContainsFunc(t.KeyAttributes(), func(k schema.KeyAttribute) bool { return k.Name == path[0].Name }) {
			return s, storage.Validationf("Filter Expression can only contain non-primary key attributes: Primary key attribute: %s", path[0].Name)
		}
	}
	return s, nil
}

func parse[T any](parser func(string, *expr.Bindings) (*T, error), text *string, b *expr.Bindings) (*T, error) {
	if text == nil {
		return nil, nil
	}
	return parser(*text, b)
}

func keyRange(t *schema.Table, c *expr.Condition) (*archive.Range, error) {
	condition, err := c.KeyCondition()
	if err != nil {
		return nil, err
	}
	var sort expr.KeyName
	if t.Sort != nil {
		sort = expr.KeyName(*t.Sort)
	}
	value, term, err := condition.Split(expr.KeyName(t.Partition), sort, nil)
	if err != nil {
		return nil, err
	}
	keys, err := query.Keys(t, value, term)
	return &archive.Range{Lo: keys.Lo, Hi: keys.Hi}, err
}

func (s *selection) matches(it item.Encoded) (bool, error) {
	if s.condition == nil {
		return true, nil
	}
	return s.condition.Match(it)
}

func (s *selection) project(it item.Encoded) (item.Encoded, error) {
	if s.projection == nil || it == nil {
		return it, nil
	}
	return s.projection.Apply(it)
}
