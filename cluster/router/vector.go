package router

import (
	"context"
	"slices"

	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/cluster/vector"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// VectorQuery asks a vector index for the items that are nearest to a vector.
type VectorQuery struct {
	// Index is the ID of the vector index.
	Index  uint16
	Vector []float32
	TopK   int
	// Equal holds the HASH value, if the index has a HASH attribute, and any inline filter values.
	Equal []item.Attribute
	// Condition is optional, and from expr.ParseSearchCondition. It may give the HASH value in place of Equal.
	Condition *expr.Condition
	// Attributes names the top-level attributes to return, nil for all. Omit is left out even so.
	Attributes []string
	Omit       string
}

// VectorResult is the answer to a VectorQuery.
type VectorResult struct {
	// Matches has the best first. Ties are in order of key.
	Matches []VectorMatch
	// ExaminedBytes is the size of the vectors that the search compared.
	ExaminedBytes int64
}

// VectorMatch is an item and its exact score.
type VectorMatch struct {
	Item  item.Encoded
	Score float64
}

// VectorIndexSize is the number of items in a vector index, and their projected size.
type VectorIndexSize struct{ Items, Bytes int64 }

// UseVectors sets how the router reaches vector indexes. It must be called before the node serves.
func (r *Router) UseVectors(c *vector.Client) { r.vectors = c }

var errNoVectorSearch = storage.Errorf(storage.Unavailable, "this node does not search vector indexes")

// SearchVectors searches all partitions of a table. It is eventually consistent.
func (r *Router) SearchVectors(ctx context.Context, t *catalog.Table, q VectorQuery) (VectorResult, error) {
	if r.vectors == nil {
		return VectorResult{}, errNoVectorSearch
	}
	at := slices.IndexFunc(t.VectorIndexes, func(x schema.VectorIndex) bool { return x.ID == q.Index })
	if at < 0 {
		return VectorResult{}, storage.Validationf("The table does not have the specified index")
	}
	x := &t.VectorIndexes[at]
	q, err := q.withHash(x)
	if err != nil {
		return VectorResult{}, err
	}
	ctx, timer := trace.Enter(ctx, trace.VectorSearch)
	if timer.HasSpan() {
		timer.SetAttributes(trace.Table(t.Name), semconv.AWSDynamoDBIndexName(x.Name))
	}
	found, err := r.vectors.Search(ctx, &vector.Query{
		Table: t.ID, Index: t.VectorDefinition(x), Vector: q.Vector, TopK: q.TopK,
		Equal: item.Encode(item.NewItem(slices.Clone(q.Equal)...)), Condition: q.Condition, Attributes: q.Attributes, Omit: q.Omit,
	}, searchedTable{r, t, x})
	timer.End(err)
	if err != nil {
		return VectorResult{}, err
	}
	result := VectorResult{Matches: make([]VectorMatch, len(found.Matches)), ExaminedBytes: found.ExaminedBytes}
	for i, m := range found.Matches {
		result.Matches[i] = VectorMatch{Item: m.Item, Score: m.Score}
	}
	return result, nil
}

// withHash copies the HASH value from the condition to Equal.
func (q VectorQuery) withHash(x *schema.VectorIndex) (VectorQuery, error) {
	if q.Condition == nil {
		return q, nil
	}
	condition, err := q.Condition.SearchCondition()
	if err != nil || x.Hash == nil {
		return q, err
	}
	for _, c := range condition.Conjuncts() {
		repeated := slices.ContainsFunc(q.Equal, func(a item.Attribute) bool { return a.Name == c.Attribute })
		if c.Operator == "=" && c.Attribute == x.Hash.Name && !repeated {
			q.Equal = append(slices.Clip(q.Equal), item.Attribute{Name: c.Attribute, Value: c.Values[0]})
		}
	}
	return q, nil
}

// searchedTable implements vector.Partitions.
type searchedTable struct {
	router *Router
	table  *catalog.Table
	index  *schema.VectorIndex
}

func (s searchedTable) Current() ([]*catalog.Partition, error) {
	current, err := s.router.current(s.table)
	if err != nil {
		return nil, err
	}
	if x := current.VectorIndex(s.index.Name); current.LastIndex >= s.index.ID && (x == nil || x.ID != s.index.ID) {
		return nil, storage.Validationf("The table does not have the specified index: %s", s.index.Name)
	}
	return current.Partitions, nil
}

func (s searchedTable) Reroute(ctx context.Context, p *catalog.Partition) error {
	return s.router.reroute(ctx, p)
}

// VectorIndexSizes returns the sizes of a table's vector indexes by ID. They may lag.
func (r *Router) VectorIndexSizes(ctx context.Context, t *catalog.Table) (map[uint16]VectorIndexSize, error) {
	if r.vectors == nil {
		return nil, errNoVectorSearch
	}
	current, err := r.current(t)
	if err != nil {
		return nil, err
	}
	found, err := r.vectors.Sizes(ctx, current)
	if err != nil {
		return nil, err
	}
	sizes := make(map[uint16]VectorIndexSize, len(found))
	for id, size := range found {
		sizes[id] = VectorIndexSize(size)
	}
	return sizes, nil
}
