package tables

import (
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// This file checks what requests say of secondary indexes.

// Limits of indexes.
const (
	maxLocalIndexes  = limits.MaxLocalIndexes
	maxGlobalIndexes = limits.MaxGlobalIndexes
	maxLocalKeys     = 2
	maxGlobalKeys    = 2 * maxKeyParts
	maxKeyParts      = limits.MaxKeyAttributes
	maxProjected     = limits.MaxProjectedPerIndex
)

// projectionTypes is the enumeration, in DynamoDB's order.
var projectionTypes = []string{"ALL", "INCLUDE", "KEYS_ONLY"}

// index is an index of either kind as requests describe it.
type index struct {
	name       *string
	keys       []types.KeySchemaElement
	projection *types.Projection
	throughput *types.ProvisionedThroughput
	onDemand   *types.OnDemandThroughput
	warm       *types.WarmThroughput
	global     bool
}

func localIndex(x types.LocalSecondaryIndex) index {
	return index{name: x.IndexName, keys: x.KeySchema, projection: x.Projection}
}

func globalIndex(x types.GlobalSecondaryIndex) index {
	return index{
		name: x.IndexName, keys: x.KeySchema, projection: x.Projection, global: true,
		throughput: x.ProvisionedThroughput, onDemand: x.OnDemandThroughput, warm: x.WarmThroughput,
	}
}

func createdIndex(x *types.CreateGlobalSecondaryIndexAction) index {
	return index{
		name: x.IndexName, keys: x.KeySchema, projection: x.Projection, global: true,
		throughput: x.ProvisionedThroughput, onDemand: x.OnDemandThroughput, warm: x.WarmThroughput,
	}
}

// requireIndexes requires of the indexes of a new table what the model of the API
// does, global ones first.
func requireIndexes(c *validate.Set, in *dynamodb.CreateTableInput) {
	for i, x := range in.GlobalSecondaryIndexes {
		globalIndex(x).require(c, fmt.Sprintf("globalSecondaryIndexes.%d.member.", i+1), maxGlobalKeys)
	}
	for i, x := range in.LocalSecondaryIndexes {
		localIndex(x).require(c, fmt.Sprintf("localSecondaryIndexes.%d.member.", i+1), maxLocalKeys)
	}
}

func (x index) require(c *validate.Set, at string, maxKeys int) {
	requireIndexName(c, x.name, at)
	requireThroughput(c, at+"provisionedThroughput", x.throughput)
	requireKeySchema(c, at+"keySchema", x.keys, maxKeys)
	requireProjection(c, at, x.projection)
}

func requireProjection(c *validate.Set, at string, p *types.Projection) {
	c.Present(p != nil, at+"projection")
	if p != nil {
		at += "projection."
		c.Enum(enumText(p.ProjectionType), at+"projectionType", projectionTypes)
		names := validate.Quoted("[" + strings.Join(p.NonKeyAttributes, ", ") + "]")
		c.Require(p.NonKeyAttributes == nil || len(p.NonKeyAttributes) > 0, at+"nonKeyAttributes", names, "Member must have length greater than or equal to 1")
		c.Require(len(p.NonKeyAttributes) <= maxProjected, at+"nonKeyAttributes", names, fmt.Sprintf("Member must have length less than or equal to %d", maxProjected))
		for i := range min(len(p.NonKeyAttributes), maxProjected) {
			c.Length(text(&p.NonKeyAttributes[i]), fmt.Sprintf("%snonKeyAttributes.%d.member", at, i+1), 1, limits.MaxSchemaNameLength)
		}
	}
}

func requireIndexName(c *validate.Set, name *string, at string) {
	c.Present(name != nil, at+"indexName")
	c.Name(text(name), at+"indexName")
}

// checkIndexes checks what the indexes of a new table mean.
func checkIndexes(in *dynamodb.CreateTableInput, t *schema.Table) error {
	taken := map[string]bool{}
	if in.LocalSecondaryIndexes != nil {
		if err := checkLocalIndexes(in, t, taken); err != nil {
			return err
		}
	}
	if in.GlobalSecondaryIndexes != nil {
		if err := checkGlobalIndexes(in, t, taken); err != nil {
			return err
		}
	}
	if len(taken)+len(in.VectorIndexes) == 0 {
		return nil
	}
	return checkUsed(in)
}

func checkLocalIndexes(in *dynamodb.CreateTableInput, t *schema.Table, taken map[string]bool) error {
	switch {
	case len(in.LocalSecondaryIndexes) == 0:
		return awsjson.Validationf(invalid + "List of LocalSecondaryIndexes is empty")
	case t.Sort == nil:
		return awsjson.Validationf(invalid + "Table KeySchema does not have a range key, which is required when specifying a LocalSecondaryIndex")
	}
	for _, local := range in.LocalSecondaryIndexes {
		x := localIndex(local)
		if err := x.checkKeys(t); err != nil {
			return err
		}
		switch hash := *x.keys[0].AttributeName; {
		case len(x.keys) < 2:
			return awsjson.Validationf(invalid+"Index KeySchema does not have a range key for index: %s", *x.name)
		case hash != t.Partition.Name:
			return awsjson.Validationf(invalid+"Index KeySchema does not have the same leading hash key as table KeySchema for index: %s. "+
				"index hash key: %s, table hash key: %s", *x.name, hash, t.Partition.Name)
		}
		if err := x.checkProjection(taken); err != nil {
			return err
		}
	}
	if len(in.LocalSecondaryIndexes) > maxLocalIndexes {
		return awsjson.Validationf(invalid+"Number of LocalSecondaryIndexes exceeds per-table limit of %d", maxLocalIndexes)
	}
	return nil
}

func checkGlobalIndexes(in *dynamodb.CreateTableInput, t *schema.Table, taken map[string]bool) error {
	if len(in.GlobalSecondaryIndexes) == 0 {
		return awsjson.Validationf(invalid + "List of GlobalSecondaryIndexes is empty")
	}
	for _, global := range in.GlobalSecondaryIndexes {
		x := globalIndex(global)
		if err := x.checkKeys(t); err != nil {
			return err
		}
		if err := x.checkProjection(taken); err != nil {
			return err
		}
		if err := x.checkThroughput(t.BillingMode); err != nil {
			return err
		}
	}
	if len(in.GlobalSecondaryIndexes) > maxGlobalIndexes {
		return awsjson.Validationf(invalid+"GlobalSecondaryIndex count exceeds the per-table limit of %d", maxGlobalIndexes)
	}
	return nil
}

// checkThroughput checks that units are provisioned where that is the way of billing.
func (x index) checkThroughput(billing string) error {
	switch onDemand := billing == schema.PayPerRequest; {
	case onDemand && x.throughput != nil:
		return awsjson.Validationf(invalid+"ProvisionedThroughput should not be specified for index: %s when BillingMode is PAY_PER_REQUEST", *x.name)
	case !onDemand && x.throughput == nil:
		return awsjson.Validationf(invalid+"ProvisionedThroughput is not specified for index: %s", *x.name)
	}
	if err := checkIndexMaximums(*x.name, x.onDemand, billing, 1); err != nil || x.warm == nil {
		return err
	}
	capacity := &schema.Table{BillingMode: billing}
	if p := x.throughput; p != nil {
		capacity.ReadUnits, capacity.WriteUnits = *p.ReadCapacityUnits, *p.WriteCapacityUnits
	}
	return checkFirstWarm(capacity, x.warm, "index "+*x.name)
}

// checkIndexMaximums checks the maximums of an index, which only on-demand billing has.
func checkIndexMaximums(name string, o *types.OnDemandThroughput, billing string, least int64) error {
	switch {
	case o == nil || onDemandMember(o) == "":
		return nil
	case billing != schema.PayPerRequest:
		return awsjson.Validationf(invalid+"%s for OnDemandThroughput for index: %s cannot be specified when table BillingMode is PROVISIONED.", onDemandMember(o), name)
	}
	return checkOnDemand(o, least, "index : "+name)
}

// checkKeys checks that the keys of an index are defined and in order.
func (x index) checkKeys(t *schema.Table) error {
	for _, k := range x.keys {
		if !slices.ContainsFunc(t.Attributes, func(a schema.KeyAttribute) bool { return a.Name == *k.AttributeName }) {
			return undefinedKey(x.keys, t.Attributes)
		}
		if len(*k.AttributeName) > limits.MaxKeyNameSize {
			return awsjson.Validationf(invalid+"The name of a key attribute must have 1 to %d bytes", limits.MaxKeyNameSize)
		}
	}
	if x.global && len(x.keys) > 1 && (len(x.keys) > 2 || x.keys[1].KeyType == types.KeyTypeHash) {
		return checkManyKeys(x.keys)
	}
	return checkKeyOrder(x.keys)
}

// checkManyKeys is checkKeyOrder where several attributes make up either key.
func checkManyKeys(keys []types.KeySchemaElement) error {
	hashes, ranges := 0, 0
	for i, k := range keys {
		if slices.ContainsFunc(keys[:i], func(e types.KeySchemaElement) bool { return *e.AttributeName == *k.AttributeName }) {
			return awsjson.Validationf("Invalid KeySchema: The attribute %s appears more than once", *k.AttributeName)
		}
		switch {
		case k.KeyType == types.KeyTypeRange:
			ranges++
		case ranges > 0:
			return awsjson.Validationf("Invalid KeySchema: All HASH key attributes must precede RANGE key attributes in the KeySchema")
		default:
			hashes++
		}
	}
	switch {
	case hashes == 0:
		return awsjson.Validationf("Invalid KeySchema: The first KeySchemaElement is not a HASH key type")
	case hashes > maxKeyParts || ranges > maxKeyParts:
		return awsjson.Validationf("Invalid KeySchema: An index key has at most %d HASH and %[1]d RANGE key attributes", maxKeyParts)
	}
	return nil
}

// checkProjection checks what an index projects, and that its name is not taken.
func (x index) checkProjection(taken map[string]bool) error {
	switch p := x.projection; {
	case p.ProjectionType == "":
		return awsjson.Validationf(invalid + "Unknown ProjectionType: null")
	case p.ProjectionType == types.ProjectionTypeInclude && p.NonKeyAttributes == nil:
		return awsjson.Validationf(invalid + "ProjectionType is INCLUDE, but NonKeyAttributes is not specified")
	case p.ProjectionType != types.ProjectionTypeInclude && p.NonKeyAttributes != nil:
		return awsjson.Validationf(invalid+"ProjectionType is %s, but NonKeyAttributes is specified", p.ProjectionType)
	case taken[*x.name]:
		return awsjson.Validationf(invalid+"Duplicate index name: %s", *x.name)
	}
	for i, name := range x.projection.NonKeyAttributes {
		if slices.Contains(x.projection.NonKeyAttributes[:i], name) {
			return awsjson.Validationf(invalid+"Duplicate element in NonKeyAttributes: %s", name)
		}
	}
	taken[*x.name] = true
	return nil
}

// checkProjectedTotal limits the NonKeyAttributes of all indexes of a table together.
func checkProjectedTotal(t *schema.Table) error {
	total := 0
	for i := range t.Indexes {
		total += len(t.Indexes[i].NonKey)
	}
	for _, x := range t.VectorIndexes {
		total += 1 + len(x.Filters) + len(x.NonKey) // the vector counts, the HASH attribute does not
	}
	if total > limits.MaxProjectedPerTable {
		return awsjson.Validationf(invalid+"Number of projected attributes in all indexes exceeds limit of %d, number of projected attributes: %d", limits.MaxProjectedPerTable, total)
	}
	return nil
}

// checkUsed checks that the keys of a table and of its indexes use every
// attribute that is defined.
func checkUsed(in *dynamodb.CreateTableInput) error {
	var used []string
	use := func(keys []types.KeySchemaElement) {
		for _, k := range keys {
			if !slices.Contains(used, *k.AttributeName) {
				used = append(used, *k.AttributeName)
			}
		}
	}
	use(in.KeySchema)
	for _, x := range in.LocalSecondaryIndexes {
		use(x.KeySchema)
	}
	for _, x := range in.GlobalSecondaryIndexes {
		use(x.KeySchema)
	}
	for _, x := range in.VectorIndexes {
		for _, e := range x.SearchSchema {
			use([]types.KeySchemaElement{{AttributeName: e.AttributeName}})
		}
	}
	var defined []string
	for _, d := range in.AttributeDefinitions {
		defined = append(defined, *d.AttributeName)
	}
	if !slices.ContainsFunc(defined, func(name string) bool { return !slices.Contains(used, name) }) {
		return nil
	}
	return awsjson.Validationf(invalid+"Some AttributeDefinitions are not used. AttributeDefinitions: [%s], keys used: [%s]",
		strings.Join(defined, ", "), strings.Join(used, ", "))
}

// requireIndexUpdates is requireIndexes for the changes of a table's indexes.
func requireIndexUpdates(c *validate.Set, updates []types.GlobalSecondaryIndexUpdate) {
	for i, u := range updates {
		at := fmt.Sprintf("globalSecondaryIndexUpdates.%d.member.", i+1)
		if u.Update != nil {
			requireIndexName(c, u.Update.IndexName, at+"update.")
			requireThroughput(c, at+"update.provisionedThroughput", u.Update.ProvisionedThroughput)
		}
		if u.Create != nil {
			createdIndex(u.Create).require(c, at+"create.", maxGlobalKeys)
		}
		if u.Delete != nil {
			requireIndexName(c, u.Delete.IndexName, at+"delete.")
		}
	}
}

// checkIndexUpdates checks changes of indexes as far as that goes without the
// table.
func checkIndexUpdates(updates []types.GlobalSecondaryIndexUpdate) error {
	changed := map[string]bool{}
	for _, u := range updates {
		names := actionTargets(u)
		if len(names) == 0 {
			return awsjson.Validationf(invalid + "One of GlobalSecondaryIndexUpdate.Update, GlobalSecondaryIndexUpdate.Create, GlobalSecondaryIndexUpdate.Delete must not be null")
		}
		for _, name := range names {
			if changed[name] {
				return awsjson.Validationf(invalid+"Only one global secondary index update per index is allowed simultaneously. Index: %s", name)
			}
			changed[name] = true
		}
		if len(names) > 1 {
			return awsjson.Validationf(invalid + "Only one global secondary index action is allowed per GlobalSecondaryIndexUpdate object")
		}
		if u.Update != nil && emptyWarm(u.Update.WarmThroughput) {
			return awsjson.Validationf(invalid+"WarmThroughput must have at least one of ReadUnitsPerSecond or WriteUnitsPerSecond specified for index: %s", names[0])
		}
	}
	return nil
}

// actionTargets returns the index name of each action in an update.
func actionTargets(u types.GlobalSecondaryIndexUpdate) (names []string) {
	if u.Update != nil {
		names = append(names, *u.Update.IndexName)
	}
	if u.Create != nil {
		names = append(names, *u.Create.IndexName)
	}
	if u.Delete != nil {
		names = append(names, *u.Delete.IndexName)
	}
	return names
}

// checkRedefined refuses a key of a new index that the request defines with another type than the
// table has. Like DynamoDB, it ignores definitions that the index does not use.
func (x index) checkRedefined(t *schema.Table, defined []schema.KeyAttribute) error {
	requested := x.definition(defined)
	existing := schema.Index{Partition: []schema.KeyAttribute{t.Partition}}
	if t.Sort != nil {
		existing.Sort = []schema.KeyAttribute{*t.Sort}
	}
	for _, other := range append([]schema.Index{existing}, t.Indexes...) {
		for _, k := range requested.Keys() {
			if slices.ContainsFunc(other.Keys(), func(o schema.KeyAttribute) bool { return o.Name == k.Name && o.Kind != k.Kind }) {
				return awsjson.Validationf(invalid+"Attributes cannot be redefined. Please check that your attribute has the same type as previously defined. "+
					"Existing schema: %s New schema: %s", formatKeySchema(&other), formatKeySchema(&requested))
			}
		}
	}
	return checkSameTypes(t, requested.Keys())
}

// formatKeySchema prints the keys of an index as DynamoDB's errors do.
func formatKeySchema(x *schema.Index) string {
	var elements []string
	for i, k := range x.Keys() {
		role := types.KeyTypeHash
		if i >= len(x.Partition) {
			role = types.KeyTypeRange
		}
		elements = append(elements, fmt.Sprintf("SchemaElement: key{%s:%s:%s}", k.Name, k.Kind, role))
	}
	return "Schema:[" + strings.Join(elements, ", ") + "]"
}
