package tables

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/schema"
)

var (
	distanceFunctions  = []string{schema.Cosine, schema.Euclidean, schema.DotProduct}
	searchElementTypes = []string{"HASH", "INLINE_FILTER"}
)

// vectorSizeWait is how long DescribeTable waits for the sizes of vector indexes.
const vectorSizeWait = time.Second

// requireVectorIndexes checks the list of a request against the API's model.
func requireVectorIndexes(c *validate.Set, member string, indexes []types.VectorIndex) {
	for i, x := range indexes {
		requireVectorIndex(c, fmt.Sprintf("%s.%d.member.", member, i+1), x)
	}
}

func requireVectorIndex(c *validate.Set, at string, x types.VectorIndex) {
	requireIndexName(c, x.IndexName, at)
	c.Present(x.VectorAttribute != nil, at+"vectorAttribute")
	if x.VectorAttribute != nil {
		requireKeyName(c, x.VectorAttribute.AttributeName, at+"vectorAttribute.attributeName")
	}
	c.Present(x.Dimensions != nil, at+"dimensions")
	c.AtLeast(integer(x.Dimensions), at+"dimensions", 1)
	c.AtMost(integer(x.Dimensions), at+"dimensions", limits.MaxVectorDimensions)
	c.Present(x.DistanceFunction != "", at+"distanceFunction")
	c.Enum(enumText(x.DistanceFunction), at+"distanceFunction", distanceFunctions)
	requireProjection(c, at, x.Projection)
	c.Require(x.SearchSchema == nil || len(x.SearchSchema) > 0, at+"searchSchema", "'[]'", "Member must have length greater than or equal to 1")
	for i, e := range x.SearchSchema {
		at := fmt.Sprintf("%ssearchSchema.%d.member.", at, i+1)
		requireKeyName(c, e.AttributeName, at+"attributeName")
		c.Present(e.SearchSchemaElementType != "", at+"searchSchemaElementType")
		c.Enum(enumText(e.SearchSchemaElementType), at+"searchSchemaElementType", searchElementTypes)
	}
}

func requireVectorUpdates(c *validate.Set, updates []types.VectorIndexUpdate) {
	for i, u := range updates {
		at := fmt.Sprintf("vectorIndexUpdates.%d.member.", i+1)
		if u.Create != nil {
			requireVectorIndex(c, at+"create.", types.VectorIndex(*u.Create))
		}
		if u.Delete != nil {
			requireIndexName(c, u.Delete.IndexName, at+"delete.")
		}
	}
}

// checkVectorUpdates validates VectorIndexUpdates as far as that is possible without the table.
func checkVectorUpdates(updates []types.VectorIndexUpdate) error {
	for _, u := range updates {
		if (u.Create == nil) == (u.Delete == nil) {
			return awsjson.Validationf(invalid + "Exactly one of VectorIndexUpdate.Create and VectorIndexUpdate.Delete must be specified")
		}
	}
	return nil
}

// defineVectorIndex returns the stored form of an index that conforms to the API's model.
func defineVectorIndex(x types.VectorIndex, defined []schema.KeyAttribute) (schema.VectorIndex, error) {
	v := schema.VectorIndex{
		Name: *x.IndexName, Attribute: *x.VectorAttribute.AttributeName, Dimensions: int(*x.Dimensions), Distance: string(x.DistanceFunction),
		Projection: string(x.Projection.ProjectionType), NonKey: x.Projection.NonKeyAttributes,
	}
	if len(v.Attribute) > limits.MaxKeyNameSize {
		return v, awsjson.Validationf(invalid+"The name of a vector attribute must have 1 to %d bytes", limits.MaxKeyNameSize)
	}
	for _, e := range x.SearchSchema {
		named := func(k schema.KeyAttribute) bool { return k.Name == *e.AttributeName }
		at := slices.IndexFunc(defined, named)
		switch hash := e.SearchSchemaElementType == types.SearchSchemaElementTypeHash; {
		case at < 0:
			return v, awsjson.Validationf(invalid+"One element in SearchSchema is not defined in attribute definitions: %s", *e.AttributeName)
		case len(*e.AttributeName) > limits.MaxKeyNameSize:
			return v, awsjson.Validationf(invalid+"The name of a SearchSchema attribute must have 1 to %d bytes", limits.MaxKeyNameSize)
		case slices.ContainsFunc(v.Keys(), named):
			return v, awsjson.Validationf(invalid+"The attribute %s appears more than once in the SearchSchema of index %s", *e.AttributeName, v.Name)
		case hash && v.Hash != nil:
			return v, awsjson.Validationf(invalid+"The SearchSchema of index %s has more than one HASH element", v.Name)
		case hash:
			v.Hash = new(defined[at])
		case len(v.Filters) == limits.MaxVectorFilters:
			return v, awsjson.Validationf(invalid+"The SearchSchema of index %s has more than %d INLINE_FILTER elements", v.Name, limits.MaxVectorFilters)
		default:
			v.Filters = append(v.Filters, defined[at])
		}
	}
	return v, index{name: x.IndexName, projection: x.Projection}.checkProjection(map[string]bool{})
}

// setVectorIndexes gives a new table its vector indexes.
func setVectorIndexes(t *schema.Table, indexes []types.VectorIndex) error {
	if len(indexes) > limits.MaxVectorIndexes {
		return errVectorIndexCount
	}
	for _, x := range indexes {
		v, err := defineVectorIndex(x, t.Attributes)
		if err != nil {
			return err
		}
		t.AddVectorIndex(v)
	}
	return checkVectorIndexes(t)
}

var errVectorIndexCount = awsjson.Validationf(invalid+"VectorIndex count exceeds the per-table limit of %d", limits.MaxVectorIndexes)

// checkVectorIndexes checks that the vector indexes of t fit each other and the rest of the table.
func checkVectorIndexes(t *schema.Table) error {
	if len(t.VectorIndexes) > limits.MaxVectorIndexes {
		return errVectorIndexCount
	}
	for i, x := range t.VectorIndexes {
		switch {
		case t.BillingMode != schema.PayPerRequest:
			return awsjson.Validationf(invalid+"Vector indexes require BillingMode PAY_PER_REQUEST. Index: %s", x.Name)
		case t.Index(x.Name) != nil || t.VectorIndex(x.Name) != &t.VectorIndexes[i]:
			return awsjson.Validationf(invalid+"Duplicate index name: %s", x.Name)
		case slices.ContainsFunc(t.KeyAttributes(), func(k schema.KeyAttribute) bool { return k.Name == x.Attribute }):
			return awsjson.Validationf(invalid+"The vector attribute %s of index %s cannot also be a key or a SearchSchema element", x.Attribute, x.Name)
		}
		for _, other := range t.VectorIndexes[:i] {
			if other.Attribute == x.Attribute && other.Dimensions != x.Dimensions {
				return awsjson.Validationf(invalid+"Vector indexes %s and %s have different Dimensions for the attribute %s", other.Name, x.Name, x.Attribute)
			}
		}
	}
	return nil
}

// checkSameTypes refuses the attributes of a new index if t defines one with another type.
func checkSameTypes(t *schema.Table, attributes []schema.KeyAttribute) error {
	for _, old := range t.KeyAttributes() {
		if slices.ContainsFunc(attributes, func(k schema.KeyAttribute) bool { return k.Name == old.Name && k.Kind != old.Kind }) {
			return awsjson.Validationf(invalid+"Attributes cannot be redefined. Please check that your attribute has the same type as previously defined. "+
				"Attribute %s has the type %s", old.Name, old.Kind)
		}
	}
	return nil
}

// updateVectorIndex creates or deletes a vector index.
func updateVectorIndex(t *schema.Table, u types.VectorIndexUpdate, definitions []types.AttributeDefinition) error {
	if u.Delete != nil {
		name := *u.Delete.IndexName
		switch {
		case t.Index(name) != nil:
			return awsjson.Validationf(invalid+"Cannot delete an index that is not a VectorIndex: %s", name)
		case t.VectorIndex(name) == nil:
			return indexNotFound(t, name)
		}
		t.DropVectorIndex(name)
		return nil
	}
	if err := checkIndexNameFree(t, *u.Create.IndexName); err != nil {
		return err
	}
	if len(t.VectorIndexes) >= limits.MaxVectorIndexes {
		return storage.Errorf(storage.LimitExceeded, "Subscriber limit exceeded: VectorIndex count exceeds the per-table limit of %d", limits.MaxVectorIndexes)
	}
	var defined []schema.KeyAttribute
	for _, d := range definitions {
		defined = append(defined, attributeOf(d))
	}
	x, err := defineVectorIndex(types.VectorIndex(*u.Create), defined)
	if err != nil {
		return err
	}
	if err := checkSameTypes(t, x.Keys()); err != nil {
		return err
	}
	x.Building = true
	t.AddVectorIndex(x)
	return checkProjectedTotal(t)
}

// restoreVectorIndexes gives t the vector indexes of source, or those that overrides lists.
func restoreVectorIndexes(t, source *schema.Table, overrides []types.VectorIndex) error {
	if overrides == nil {
		for _, x := range source.VectorIndexes {
			x.Building = false
			t.AddVectorIndex(x)
		}
	}
	for _, listed := range overrides {
		x, err := defineVectorIndex(listed, source.Attributes)
		if err != nil {
			return err
		}
		if old := source.VectorIndex(x.Name); old == nil || !sameVectorIndex(old, &x) {
			return awsjson.Validationf("Index %s does not match a vector index that existed in the source table and cannot be created during the restore operation", x.Name)
		}
		t.AddVectorIndex(x)
	}
	return checkVectorIndexes(t)
}

// sameVectorIndex disregards the order of filters and of projected attributes.
func sameVectorIndex(a, b *schema.VectorIndex) bool {
	return a.Attribute == b.Attribute && a.Dimensions == b.Dimensions && a.Distance == b.Distance &&
		a.Projection == b.Projection && slices.Equal(sortedProjection(a.NonKey), sortedProjection(b.NonKey)) &&
		(a.Hash == nil) == (b.Hash == nil) && (a.Hash == nil || *a.Hash == *b.Hash) &&
		len(a.Filters) == len(b.Filters) && !slices.ContainsFunc(a.Filters, func(k schema.KeyAttribute) bool { return !slices.Contains(b.Filters, k) })
}

func (ds *describer) describeVectorIndexes(d *tableDescription, t *catalog.Table) {
	for _, x := range t.VectorIndexes {
		v := types.VectorIndexDescription{
			IndexName: aws.String(x.Name), IndexArn: aws.String(ds.arn(t.Name) + "/index/" + x.Name), IndexStatus: types.IndexStatusActive,
			VectorAttribute: &types.VectorAttributeDefinition{AttributeName: aws.String(x.Attribute)},
			Dimensions:      aws.Int64(int64(x.Dimensions)), DistanceFunction: types.VectorDistanceFunction(x.Distance),
			Projection: &types.Projection{ProjectionType: types.ProjectionType(x.Projection), NonKeyAttributes: sortedProjection(x.NonKey)},
			ItemCount:  aws.Int64(0), IndexSizeBytes: aws.Int64(0),
		}
		for i, k := range x.Keys() {
			role := types.SearchSchemaElementTypeInlineFilter
			if i == 0 && x.Hash != nil {
				role = types.SearchSchemaElementTypeHash
			}
			v.SearchSchema = append(v.SearchSchema, types.SearchSchemaElement{AttributeName: aws.String(k.Name), SearchSchemaElementType: role})
		}
		if d.TableStatus == types.TableStatusCreating || x.Building {
			v.IndexStatus = types.IndexStatusCreating
		}
		if x.Building {
			v.Backfilling = aws.Bool(true)
		}
		d.VectorIndexes = append(d.VectorIndexes, v)
	}
}

// describeVectorSizes adds the sizes, which take a request to other nodes. They stay 0 if it fails.
func (ds *describer) describeVectorSizes(ctx context.Context, d *tableDescription, t *catalog.Table) {
	if len(t.VectorIndexes) == 0 || ds.vectorSizes == nil || t.Status == catalog.Creating || t.Status == catalog.Deleting {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, vectorSizeWait)
	defer cancel()
	sizes, err := ds.vectorSizes(ctx, t)
	if err != nil {
		ds.log.Debug("failed to get the sizes of vector indexes", "table", t.Name, "error", err)
		return
	}
	for i, x := range t.VectorIndexes {
		d.VectorIndexes[i].ItemCount, d.VectorIndexes[i].IndexSizeBytes = aws.Int64(sizes[x.ID].Items), aws.Int64(sizes[x.ID].Bytes)
	}
}
