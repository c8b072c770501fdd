package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cmd/internal/project"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const notFound = "ResourceNotFoundException"

// table is an existing table, with the request that would create one like it.
type table struct {
	TableName, TableArn, TableID string
	LatestStreamArn              string
	TableStatus                  types.TableStatus
	// CreationDateTime is a number on the wire, but text in the AWS CLI's output.
	CreationDateTime   json.RawMessage
	ItemCount          int64
	TableSizeBytes     int64
	Replicas           []replica
	BillingModeSummary struct{ BillingMode types.BillingMode }
	TableClassSummary  struct{ TableClass types.TableClass }

	GlobalSecondaryIndexes, VectorIndexes []indexState

	offeredUnits

	definition *dynamodb.CreateTableInput
	// throttling is empty unless the server is a Roundtable node that reports it.
	throttling catalog.ThrottlingMode
}

type indexState struct {
	IndexName   string
	IndexStatus types.IndexStatus
	offeredUnits
}

type replica struct{ ReplicaArn string }

// replicatesTo goes by ARNs, because the API has no ID that the replicas of a table share.
func (t *table) replicatesTo(other *table) bool {
	return t.TableArn != other.TableArn && slices.Contains(t.Replicas, replica{other.TableArn})
}

// identity distinguishes tables of the same name. DynamoDB Local has no TableId.
func (t *table) identity() string {
	return cmp.Or(t.TableID, string(t.CreationDateTime))
}

var errSameTable = errors.New("the source and the target are the same table: pass --endpoint-url or --target-table")

func (t *table) is(other *table) bool {
	return t.identity() == other.identity() && t.TableArn == other.TableArn
}

// streamARN returns "" unless a stream is enabled.
func (t *table) streamARN() string {
	if t.definition.StreamSpecification == nil {
		return ""
	}
	return t.LatestStreamArn
}

func (c *Client) describe(ctx context.Context, name string) (*table, error) {
	request := awsjson.AppendString([]byte(`{"TableName":`), name)
	if !c.isAWS() {
		request = append(request, `,"RoundtableThrottling":true`...) // other servers ignore it
	}
	body, err := c.call(ctx, "DescribeTable", append(request, '}'))
	if err != nil {
		return nil, fmt.Errorf("table %s: %w", name, err)
	}
	t, err := parseDescription(body)
	if err != nil {
		return nil, c.malformed("DescribeTable", err)
	}
	c.noteCapacity(name, t)
	return t, nil
}

func parseDescription(body []byte) (*table, error) {
	var described struct {
		Table                *table
		RoundtableThrottling catalog.ThrottlingMode
	}
	definition, err := project.ParseDescription(body)
	if err = cmp.Or(err, json.Unmarshal(body, &described)); err != nil {
		return nil, err
	}
	described.Table.definition, described.Table.throttling = definition, described.RoundtableThrottling
	return described.Table, nil
}

// ParseKeys defines an on-demand table by its keys, each NAME or NAME:TYPE. sort may be empty.
func ParseKeys(partition, sort string) (*dynamodb.CreateTableInput, error) {
	d := &dynamodb.CreateTableInput{BillingMode: types.BillingModePayPerRequest}
	roles := []types.KeyType{types.KeyTypeHash, types.KeyTypeRange}
	for i, key := range []string{partition, sort} {
		if i > 0 && key == "" {
			break
		}
		name, kind := key, types.ScalarAttributeTypeS
		if colon := strings.LastIndexByte(key, ':'); colon >= 0 {
			name, kind = key[:colon], types.ScalarAttributeType(strings.ToUpper(key[colon+1:]))
		}
		if name == "" || !slices.Contains(kind.Values(), kind) {
			return nil, fmt.Errorf("invalid key %q: use NAME, NAME:S, NAME:N or NAME:B", key)
		}
		d.KeySchema = append(d.KeySchema, types.KeySchemaElement{AttributeName: &name, KeyType: roles[i]})
		d.AttributeDefinitions = append(d.AttributeDefinitions, types.AttributeDefinition{AttributeName: &name, AttributeType: kind})
	}
	return d, nil
}

func (c *Client) create(ctx context.Context, name string, d dynamodb.CreateTableInput) error {
	d.TableName = &name
	return c.do(ctx, "CreateTable", &d)
}

// awaitActive tolerates a missing table, because DescribeTable is eventually consistent.
func (c *Client) awaitActive(ctx context.Context, name string) (*table, error) {
	const timeout = 10 * time.Minute
	for b := (backoff{}); ; {
		t, err := c.describe(ctx, name)
		if err == nil && t.TableStatus == types.TableStatusActive || err != nil && !isException(err, notFound) {
			return t, err
		}
		if !b.wait(ctx, timeout) {
			return nil, cmp.Or(context.Cause(ctx), err, fmt.Errorf("table %s is not ACTIVE after %v", name, timeout))
		}
	}
}

// keyRules validates items as the server would.
type keyRules struct {
	table   schema.Table
	keys    []schema.KeyAttribute
	indexes []index.Definition
	vectors []index.Vector
}

func rulesOf(d *dynamodb.CreateTableInput) (*keyRules, error) {
	r, kinds := &keyRules{}, map[string]item.Kind{}
	for _, a := range d.AttributeDefinitions {
		name := aws.ToString(a.AttributeName)
		kinds[name] = item.ParseKind(string(a.AttributeType))
		r.table.Attributes = append(r.table.Attributes, schema.KeyAttribute{Name: name, Kind: kinds[name]})
	}
	valid := true
	define := func(name *string, elements []types.KeySchemaElement) index.Definition {
		x := index.Definition{Name: aws.ToString(name)}
		for _, e := range elements {
			key := schema.KeyAttribute{Name: aws.ToString(e.AttributeName), Kind: kinds[aws.ToString(e.AttributeName)]}
			valid = valid && (key.Kind == item.S || key.Kind == item.N || key.Kind == item.B)
			if e.KeyType == types.KeyTypeHash {
				x.Partition = append(x.Partition, key)
			} else {
				x.Sort = append(x.Sort, key)
			}
		}
		return x
	}
	for _, x := range d.GlobalSecondaryIndexes {
		r.indexes = append(r.indexes, define(x.IndexName, x.KeySchema))
	}
	for _, x := range d.LocalSecondaryIndexes {
		r.indexes = append(r.indexes, define(x.IndexName, x.KeySchema))
	}
	for _, x := range d.VectorIndexes {
		v := vectorRules(x, kinds)
		if !v.Valid() {
			return nil, fmt.Errorf("invalid schema: the definition of the vector index %q is incomplete or out of range", v.Name)
		}
		r.vectors = append(r.vectors, v)
	}
	primary := define(nil, d.KeySchema)
	if !valid || len(primary.Partition) != 1 {
		return nil, errors.New("invalid schema: it needs one partition key, and a type S, N or B for every key attribute")
	}
	r.keys, r.table.Partition = slices.Concat(primary.Partition, primary.Sort), primary.Partition[0]
	if len(primary.Sort) > 0 {
		r.table.Sort = &primary.Sort[0]
	}
	return r, nil
}

// vectorRules returns the part of a vector index's definition that validates items.
func vectorRules(x types.VectorIndex, kinds map[string]item.Kind) index.Vector {
	v := index.Vector{Name: aws.ToString(x.IndexName), Dimensions: int(aws.ToInt64(x.Dimensions)), Distance: string(x.DistanceFunction)}
	if x.VectorAttribute != nil {
		v.Attribute = aws.ToString(x.VectorAttribute.AttributeName)
	}
	for _, e := range x.SearchSchema {
		name := aws.ToString(e.AttributeName)
		if k := (schema.KeyAttribute{Name: name, Kind: kinds[name]}); e.SearchSchemaElementType == types.SearchSchemaElementTypeHash {
			v.Hash = &k
		} else {
			v.Filters = append(v.Filters, k)
		}
	}
	return v
}

// check returns the item's encoded key.
func (r *keyRules) check(it item.Encoded) ([]byte, error) {
	key, err := r.table.EncodeKeyOf(it)
	for i := 0; i < len(r.indexes) && err == nil; i++ {
		if err = r.indexes[i].Check(it, nil); err == nil {
			err = r.indexes[i].CheckSize(it, nil)
		}
	}
	for i := 0; i < len(r.vectors) && err == nil; i++ {
		err = cmp.Or(r.vectors[i].Check(it, nil), r.vectors[i].CheckNullableFilters(it, nil))
	}
	return key, err
}

// checkKeys fails unless t has the primary key of d.
func (t *table) checkKeys(d *dynamodb.CreateTableInput) error {
	have, err := rulesOf(t.definition)
	if err != nil {
		return err
	}
	want, err := rulesOf(d)
	if err == nil && !slices.Equal(have.keys, want.keys) {
		return fmt.Errorf("table %s exists with the key %v, not %v", t.TableName, have.keys, want.keys)
	}
	return err
}
