package limits

// Limits of DynamoDB's vector indexes.
const (
	// MaxVectorIndexes bounds the vector indexes of a table.
	MaxVectorIndexes = 5
	// MaxVectorDimensions bounds the length of a vector.
	MaxVectorDimensions = 4096
	// MaxVectorFilters bounds the inline filters of an index.
	MaxVectorFilters = 18
	// MaxVectorTopK bounds the results of a search, and MaxVectorResultSize their size together.
	MaxVectorTopK       = 100
	MaxVectorResultSize = 16 << 20
)

// MaxConfigureVectors bounds the vector indexes in a partition's settings. Regions can create
// indexes concurrently. It is a rule of apply.
const MaxConfigureVectors = BudgetedRegions * MaxVectorIndexes
