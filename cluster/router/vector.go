package router

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/item"
)

// VectorQuery asks a vector index for the items that are nearest to a vector.
type VectorQuery struct {
	// Index is the ID of the vector index.
	Index  uint16
	Vector []float32
	TopK   int
	// Equal holds the HASH value, if the index has a HASH attribute, and any inline filter values.
	Equal []item.Attribute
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

var errNoVectorSearch = storage.Errorf(storage.Unavailable, "this node does not search vector indexes")

// SearchVectors searches all partitions of a table. It is eventually consistent.
func (r *Router) SearchVectors(context.Context, *catalog.Table, VectorQuery) (VectorResult, error) {
	return VectorResult{}, errNoVectorSearch
}

// VectorIndexSizes returns the sizes of a table's vector indexes by ID. They may lag.
func (r *Router) VectorIndexSizes(context.Context, *catalog.Table) (map[uint16]VectorIndexSize, error) {
	return nil, errNoVectorSearch
}
