package project

import (
	"cmp"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
)

// Table is the definition of a table.
type Table struct {
	Position
	// Name is empty only for the input of create-table without a TableName.
	Name string
	// LogicalID is the table's name within a template.
	LogicalID string
	// Create has no TableName.
	Create dynamodb.CreateTableInput
	// TTL is the attribute, or empty.
	TTL string
	// Recovery is nil unless the file enables or disables point-in-time recovery.
	Recovery *types.PointInTimeRecoverySpecification
	// Replicas is empty for a regional table.
	Replicas []Replica
	// Strong asks for multi-region strong consistency.
	Strong   bool
	Policies Policies
}

// Replica has the settings of a global table that belong to one region.
type Replica struct {
	Region    string
	Witness   bool
	Tags      []types.Tag
	Recovery  *types.PointInTimeRecoverySpecification
	Protected *bool
	Class     types.TableClass
	Policies  Policies
}

// cdkHash is what CDK appends to the ID of a construct.
var cdkHash = regexp.MustCompile(`[0-9A-F]{8}$`)

// aliases are the names other than Name by which a user may know the table.
func (t *Table) aliases() []string {
	return []string{t.LogicalID, cdkHash.ReplaceAllString(t.LogicalID, "")}
}

// define reads the input of create-table, which may have TTL and point-in-time recovery as in CloudFormation.
func (r *reader) define(t *Table, n *node) error {
	const ttlName, recoveryName = "TimeToLiveSpecification", "PointInTimeRecoverySpecification"
	d, n := &t.Create, r.distinct(n)
	if err := r.decode("a table", n.without(ttlName, recoveryName), d); err != nil {
		return err
	}
	t.Name, d.TableName = cmp.Or(aws.ToString(d.TableName), t.LogicalID), nil
	if len(d.KeySchema) == 0 {
		return t.errorf("the table has no KeySchema")
	}
	if err := checkKeyTypes(n); err != nil {
		return err
	}
	if s := d.StreamSpecification; s != nil && s.StreamEnabled == nil {
		s.StreamEnabled = aws.Bool(true)
	}
	switch ttl := optional[types.TimeToLiveSpecification](r, ttlName, n.get(ttlName)); {
	case ttl == nil, ttl.Enabled != nil && !*ttl.Enabled:
	case ttl.Enabled == nil || aws.ToString(ttl.AttributeName) == "":
		r.warnf(n.get(ttlName).Position, "%s is not applied: it needs AttributeName and Enabled", ttlName)
	default:
		t.TTL = *ttl.AttributeName
	}
	t.Recovery = r.recovery(n)
	return nil
}

// checkKeyTypes finds the line of a key without a type, for which a server could name only the table.
func checkKeyTypes(table *node) error {
	kinds := map[string]*node{}
	for _, a := range table.get("AttributeDefinitions").elements() {
		kinds[a.get("AttributeName").str()] = a.get("AttributeType")
	}
	for _, owner := range slices.Concat([]*node{table}, table.get("GlobalSecondaryIndexes").elements(), table.get("LocalSecondaryIndexes").elements()) {
		for _, key := range owner.get("KeySchema").elements() {
			name := key.get("AttributeName").str()
			if kind := kinds[name]; kind == nil {
				return key.errorf("the key attribute %q has no type in AttributeDefinitions", name)
			} else if !slices.Contains([]string{"S", "N", "B"}, kind.str()) {
				return kind.mismatch("AttributeType", "S, N or B")
			}
		}
	}
	return nil
}

func (r *reader) recovery(parent *node) *types.PointInTimeRecoverySpecification {
	const name = "PointInTimeRecoverySpecification"
	if s := optional[types.PointInTimeRecoverySpecification](r, name, parent.get(name)); s != nil && s.PointInTimeRecoveryEnabled != nil {
		return s
	}
	return nil
}

// createTable reads the input of create-table, or a list of them.
func (r *reader) createTable(root *node) error {
	all := []*node{root}
	if root.is(listKind) {
		all = root.children
	}
	for _, n := range all {
		t := &Table{Position: n.Position}
		if err := r.define(t, n); err != nil {
			return err
		}
		r.takeCreatePolicy(t)
		r.Tables = append(r.Tables, t)
	}
	return nil
}

// isDescription ignores the case of names, as ParseDescription does.
func isDescription(root *node, text []byte) bool {
	if !slices.ContainsFunc(root.names(), func(key *node) bool { return strings.EqualFold(key.text, "Table") }) {
		return false
	}
	d, err := ParseDescription(text)
	return root.get("Table", "KeySchema") != nil || err == nil && d.KeySchema != nil
}

// description reads the output of describe-table.
func (r *reader) description(root *node, text []byte) error {
	d, err := ParseDescription(text)
	if err != nil {
		return root.errorf("expected the JSON that describe-table prints: %v", err)
	}
	table := root.get("Table")
	r.skip(table, "Replicas", "SSEDescription", "OnDemandThroughput")
	t := &Table{Position: root.Position, Name: table.get("TableName").str(), Create: *d}
	r.Tables = append(r.Tables, t)
	return r.describedProtection(t, root)
}

// ParseDescription returns the request that would create a table like the one in a response of DescribeTable.
// It relies on both naming most members alike.
func ParseDescription(body []byte) (*dynamodb.CreateTableInput, error) {
	var response struct {
		Table *struct {
			dynamodb.CreateTableInput
			BillingModeSummary struct{ BillingMode types.BillingMode }
			TableClassSummary  struct{ TableClass types.TableClass }
		}
	}
	if err := json.Unmarshal(body, &response); err != nil {
		return nil, err
	}
	t := response.Table
	if t == nil {
		return nil, errors.New(`no "Table" member`)
	}
	onDemand := t.BillingModeSummary.BillingMode == types.BillingModePayPerRequest ||
		t.ProvisionedThroughput == nil || aws.ToInt64(t.ProvisionedThroughput.ReadCapacityUnits) == 0
	d := &dynamodb.CreateTableInput{
		KeySchema: t.KeySchema, AttributeDefinitions: t.AttributeDefinitions,
		// An empty list would be rejected.
		GlobalSecondaryIndexes: slices.Concat(t.GlobalSecondaryIndexes), LocalSecondaryIndexes: slices.Concat(t.LocalSecondaryIndexes),
		VectorIndexes:         slices.Concat(t.VectorIndexes),
		ProvisionedThroughput: t.ProvisionedThroughput, DeletionProtectionEnabled: t.DeletionProtectionEnabled,
		TableClass: t.TableClassSummary.TableClass,
	}
	if onDemand {
		d.BillingMode, d.ProvisionedThroughput = types.BillingModePayPerRequest, nil
	}
	for i := range d.GlobalSecondaryIndexes {
		x := &d.GlobalSecondaryIndexes[i]
		x.WarmThroughput, x.OnDemandThroughput = nil, nil
		if onDemand {
			x.ProvisionedThroughput = nil
		}
	}
	if s := t.StreamSpecification; s != nil && aws.ToBool(s.StreamEnabled) {
		d.StreamSpecification = s
	}
	return d, nil
}
