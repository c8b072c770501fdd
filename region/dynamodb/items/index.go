package items

import (
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/query"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/request"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// view is what a Query or Scan reads: a table, or one of its indexes.
type view struct {
	table *catalog.Table
	index *schema.Index // nil for the table itself
}

// viewOf finds what a Query or Scan reads.
func (a *API) viewOf(in *pageRequest) (view, error) {
	t, err := a.tableWithIndex(in.table.Value, in.index.Value)
	if err != nil || !in.index.Set {
		return view{table: t}, err
	}
	x := t.Index(in.index.Value)
	switch {
	case x == nil && t.VectorIndex(in.index.Value) != nil:
		return view{}, notSearched(in.index.Value)
	case x == nil:
		return view{}, awsjson.Validationf("The table does not have the specified index: %s", in.index.Value)
	case !x.Local && in.consistent.Value:
		return view{}, awsjson.Validationf("Consistent reads are not supported on global secondary indexes")
	case x.Building:
		return view{}, awsjson.Validationf("Cannot read from backfilling global secondary index: %s", x.Name)
	}
	return view{table: t, index: x}, nil
}

// notSearched refuses a Query, a Scan or a statement that names a vector index.
func notSearched(index string) error {
	return awsjson.Validationf("The vector index %s can only be read with SearchVectors", index)
}

// units is what reading v has consumed.
func (v view) units(n float64) units {
	if v.index == nil {
		return units{table: n}
	}
	return units{indexes: []indexUnits{{v.index, n}}}
}

// keys are the key attributes by which v is ordered.
func (v view) keys() []schema.KeyAttribute {
	if v.index != nil {
		return v.index.Keys()
	}
	keys := []schema.KeyAttribute{v.table.Partition}
	if v.table.Sort != nil {
		keys = append(keys, *v.table.Sort)
	}
	return keys
}

// indexable rejects an item with an invalid or oversized key for one of the table's indexes.
func indexable(t *schema.Table, it item.Encoded) error {
	for i := range t.Indexes {
		d := index.Of(&t.Indexes[i])
		if err := d.Check(it, nil); err != nil {
			return err
		}
		if err := d.CheckSize(it, nil); err != nil {
			return err
		}
	}
	return nil
}

// show limits a page request to the attributes that v projects. An LSI fetches other requested attributes from the
// table, and a GSI does not.
func (v view) show(in *pageRequest, page *machine.PageRequest) error {
	if v.index == nil {
		return nil
	}
	page.Index = v.index.ID
	has := v.index.Projected(&v.table.Table)
	if has == nil {
		return nil
	}
	all := in.selects.Value == "ALL_ATTRIBUTES"
	missing := unprojected(has, page.Projection.Paths())
	switch {
	case v.index.Local && all:
		return nil
	case all:
		return awsjson.Validationf("One or more parameter values were invalid: Select type ALL_ATTRIBUTES is not supported for global secondary index %s because its projection type is not ALL", v.index.Name)
	case !v.index.Local && missing != nil:
		return awsjson.Validationf("One or more parameter values were invalid: Global secondary index %s does not project [%s]", v.index.Name, strings.Join(missing, ", "))
	}
	shown, err := expr.ProjectionOf(distinct(has))
	if err != nil {
		return err
	}
	if v.index.Local && (missing != nil || unprojected(has, page.Filter.Paths()) != nil) {
		if page.Projection == nil {
			page.Projection = shown
		}
		return nil
	}
	page.View = shown
	return nil
}

// unprojected lists the top-level attributes of paths that are not among the projected ones.
func unprojected(projected []string, paths []item.Path) (names []string) {
	seen := map[string]bool{}
	for _, p := range paths {
		if !slices.Contains(projected, p[0].Name) && !seen[p[0].Name] {
			seen[p[0].Name] = true
			names = append(names, p[0].Name)
		}
	}
	return names
}

// checkProjected refuses a filter on attributes that the index does not project. DynamoDB checks
// this for reads by key only: to a scan, such attributes are absent.
func (v view) checkProjected(filter *expr.Condition) error {
	if v.index == nil || filter == nil {
		return nil
	}
	projected := v.index.Projected(&v.table.Table)
	if projected == nil {
		return nil
	}
	if missing := unprojected(projected, filter.Paths()); missing != nil {
		return awsjson.Validationf("One or more parameter values were invalid: Secondary index %s does not project one or more filter attributes: [%s]",
			v.index.Name, strings.Join(distinct(missing), ", "))
	}
	return nil
}

func distinct(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}

// entryOf returns the index entry for an ExclusiveStartKey, which must have the key attributes of both the index
// and the table.
func (v view) entryOf(start item.Item) ([]byte, error) {
	wrong := awsjson.Validationf(invalidStart)
	names := make([]string, 0, 8)
	for _, k := range slices.Concat(v.keys(), view{table: v.table}.keys()) {
		if start.Get(k.Name).Kind() != k.Kind {
			return nil, wrong
		}
		names = append(names, k.Name)
	}
	if start.Len() != len(distinct(names)) {
		return nil, wrong
	}
	key, err := v.table.EncodeKey(start)
	if err != nil {
		return nil, wrong
	}
	d := index.Of(v.index)
	entry, ok, err := d.Entry(nil, item.Encode(start), key)
	// An index may hold oversized keys from before cluster version 7, and a page may end
	// at one. So only what no index can hold is refused.
	if err == nil && (!ok || len(entry) > limits.MaxEngineKeyBytes) {
		err = wrong
	}
	return entry, err
}

// start converts a Scan's ExclusiveStartKey to a position in v.
func (v view) start(key item.Encoded) ([]byte, error) {
	if v.index == nil {
		return request.Key(&v.table.Table, key)
	}
	it, err := key.Decode()
	if err != nil {
		return nil, err
	}
	return v.entryOf(it)
}

// last returns the LastEvaluatedKey of a page that ended at key.
func (v view) last(key []byte) (item.Item, error) {
	if v.index == nil {
		return v.table.DecodeKey(key)
	}
	it, err := v.table.DecodeKey(index.ItemKey(key))
	if err != nil {
		return it, err
	}
	d := index.Of(v.index)
	values, err := d.Values(key)
	for _, a := range values {
		it = it.With(a.Name, a.Value)
	}
	return it, err
}

// indexRange is queryRange for an index.
func (in *pageRequest) indexRange(v view, condition *expr.KeyCondition) (query.Range, error) {
	partition, sort := keyNames(v.index.Partition), keyNames(v.index.Sort)
	values, terms, err := condition.SplitMany(partition, sort)
	if err != nil {
		return query.Range{}, err
	}
	keys, err := v.entries(values, terms)
	if err == nil {
		err = checkSortSize(terms...)
	}
	if err != nil || !in.startKey.Set {
		return keys, err
	}
	start, err := in.startKey.Item.Decode()
	if err != nil {
		return keys, err
	}
	entry, err := v.entryOf(start)
	switch {
	case err != nil:
		return keys, err
	case !keys.Contains(entry):
		return keys, awsjson.Validationf(outsideQuery)
	}
	return keys.After(entry, in.forward.Set && !in.forward.Value), nil
}

func keyNames(attrs []schema.KeyAttribute) []expr.KeyName {
	names := make([]expr.KeyName, len(attrs))
	for i, a := range attrs {
		names[i] = expr.KeyName(a)
	}
	return names
}
