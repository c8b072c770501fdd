package schema

import "slices"

// The values of VectorIndex.Distance.
const (
	Cosine     = "COSINE"
	Euclidean  = "EUCLIDEAN"
	DotProduct = "DOT_PRODUCT"
)

// VectorIndex is a vector index of a table, as clients described it. It requires cluster version 10.
type VectorIndex struct {
	Name string `json:"name"`
	// ID is its number among all indexes that the table ever had, secondary indexes included.
	ID uint16 `json:"id"`
	// Attribute holds each item's vector: a list of as many numbers as Dimensions says.
	Attribute  string `json:"attribute"`
	Dimensions int    `json:"dimensions"`
	// Distance is Cosine, Euclidean or DotProduct.
	Distance string `json:"distance"`
	// Hash and Filters are the search schema. A search covers one value of Hash, if there is one.
	Hash    *KeyAttribute  `json:"hash,omitempty"`
	Filters []KeyAttribute `json:"filters,omitempty"`
	// Projection is ALL, KEYS_ONLY or INCLUDE, and NonKey the attributes of the latter.
	Projection string   `json:"projection"`
	NonKey     []string `json:"nonKey,omitempty"`
	// Building says that items which are older than the index may be missing in it.
	Building bool `json:"building,omitempty"`
}

// VectorIndex returns the vector index with a name, or nil.
func (t *Table) VectorIndex(name string) *VectorIndex {
	for i := range t.VectorIndexes {
		if t.VectorIndexes[i].Name == name {
			return &t.VectorIndexes[i]
		}
	}
	return nil
}

// AddVectorIndex gives t a vector index under a new ID, and defines the attributes of its search schema.
func (t *Table) AddVectorIndex(x VectorIndex) *VectorIndex {
	t.LastIndex++
	x.ID = t.LastIndex
	t.VectorIndexes = append(slices.Clone(t.VectorIndexes), x)
	t.define(x.Keys())
	return &t.VectorIndexes[len(t.VectorIndexes)-1]
}

// DropVectorIndex removes a vector index, and the attribute definitions that nothing else needs.
func (t *Table) DropVectorIndex(name string) {
	t.VectorIndexes = slices.DeleteFunc(slices.Clone(t.VectorIndexes), func(x VectorIndex) bool { return x.Name == name })
	t.dropUnusedAttributes()
}

// BuildsVectorIndex reports whether one of the table's vector indexes is being backfilled.
func (t *Table) BuildsVectorIndex() bool {
	return slices.ContainsFunc(t.VectorIndexes, func(x VectorIndex) bool { return x.Building })
}

// Keys returns the attributes of the search schema, Hash first.
func (x *VectorIndex) Keys() []KeyAttribute {
	if x.Hash == nil {
		return slices.Clone(x.Filters)
	}
	return append([]KeyAttribute{*x.Hash}, x.Filters...)
}

// Projected returns the attributes that x has of an item of t, or nil for all: the table's keys, the
// vector, the search schema and what else it includes.
func (x *VectorIndex) Projected(t *Table) []string {
	if x.Projection == ProjectAll {
		return nil
	}
	names := append(t.keyNames(), x.Attribute)
	for _, k := range x.Keys() {
		names = append(names, k.Name)
	}
	return append(names, x.NonKey...)
}
