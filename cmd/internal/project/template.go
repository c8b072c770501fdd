package project

import (
	"cmp"
	"regexp"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
)

// template is a CloudFormation or SAM template.
type template struct {
	*reader
	root *node
	// stack is AWS::StackName, or nil unless the files decide it. awsRegion is AWS::Region.
	stack, awsRegion *node
	// passed has the parameters that the parent stack or serverless.yml sets.
	passed *node
	// label and source are those of origin.
	label, source string
}

// unsupported are the properties that need other services of AWS, or that have no effect on an application.
var unsupported = []string{
	"SSESpecification", "KinesisStreamSpecification", "ContributorInsightsSpecification", "ImportSourceSpecification", "ResourcePolicy",
}

func (c *template) read() error {
	resources := c.distinct(c.distinct(c.root).get("Resources"))
	if resources.is(invalidKind) {
		return resources.mismatch("Resources", "an object")
	}
	tables := map[string]*Table{}
	for i, id := range resources.names() {
		resource := resources.children[i]
		var read func(*Table, *node) error
		switch kind := resource.get("Type"); {
		case kind.str() == "AWS::DynamoDB::Table":
			read = c.table
		case kind.str() == "AWS::DynamoDB::GlobalTable":
			read = c.globalTable
		case kind.str() == "AWS::Serverless::SimpleTable":
			read = c.simpleTable
		case kind.str() == "AWS::CloudFormation::Stack", kind.str() == "AWS::Serverless::Application":
			if err := c.nested(id, resource); err != nil {
				return err
			}
			continue
		default:
			c.skipResource(id, resource)
			continue
		}
		if enabled, err := c.enabled(id, resource); err != nil {
			return err
		} else if !enabled {
			continue
		}
		t, properties := &Table{Position: id.Position, LogicalID: id.text}, c.resolve(resource.get("Properties"))
		if properties.absent() {
			properties = &node{Position: id.Position, kind: mapKind}
		} else if !properties.is(mapKind) {
			return properties.mismatch("Properties", "an object")
		}
		c.checkAttributes(c.distinct(resource))
		if err := read(t, c.distinct(properties)); err != nil {
			return err
		}
		t.origin = c.originOf(id, resource.get("Properties"))
		tables[id.text], c.Tables = t, append(c.Tables, t)
	}
	c.customReplicas(resources, tables)
	return nil
}

var tableType = regexp.MustCompile(`(?i)::dynamodb::|dynamo.*table|::simpletable`)

// skipResource warns if a resource that is no table may stand for some.
func (c *template) skipResource(id, resource *node) {
	kind := resource.get("Type")
	switch name := kind.str(); {
	case kind.is(invalidKind):
		c.warnf(kind.Position, "%s is skipped: %s", id.text, kind.text)
	case name == "":
		c.warnf(id.Position, "%s is skipped: it has no Type, and loops and macros are not expanded", id.text)
	case name == "Custom::DynamoDBReplica":
	case tableType.MatchString(name), resource.get("Properties", "KeySchema").is(listKind), resource.get("Properties", "keySchema").is(listKind),
		name == "AWS::ApplicationAutoScaling::ScalableTarget" && resource.get("Properties", "ServiceNamespace").str() == "dynamodb":
		c.warnf(id.Position, "%s is skipped: its type %s is not supported", id.text, name)
	}
}

// checkAttributes notices a property that is indented too little.
func (c *template) checkAttributes(resource *node) {
	for _, key := range resource.without("Type", "Properties", "Condition", "DependsOn", "Metadata", "DeletionPolicy",
		"UpdateReplacePolicy", "UpdatePolicy", "CreationPolicy", "Connectors", "Description").names() {
		c.warnf(key.Position, "%s is not applied: it is outside Properties", key.text)
	}
}

func (c *template) enabled(id, resource *node) (bool, error) {
	name := resource.get("Condition")
	if name.absent() {
		return true, nil
	}
	holds := c.condition(name)
	if holds.is(invalidKind) {
		return false, holds.mismatch("Condition", "")
	}
	if holds.text != "true" {
		c.warnf(id.Position, "%s is skipped, because its condition %s is false", id.text, name.text)
	}
	return holds.text == "true", nil
}

func (c *template) table(t *Table, p *node) error {
	p = c.skip(c.takePolicies(p, "StreamSpecification", &t.Policies), unsupported...)
	p = p.with("StreamSpecification", c.skip(p.get("StreamSpecification"), "ResourcePolicy", "Tags"))
	p = p.with("GlobalSecondaryIndexes", p.get("GlobalSecondaryIndexes").mapped(func(x *node) *node { return c.skip(x, unsupported...) }))
	if err := c.define(t, p.without("Tags")); err != nil {
		return err
	}
	t.Create.Tags = c.tags(p.get("Tags"))
	if t.Create.BillingMode == types.BillingModePayPerRequest {
		// CloudFormation accepts a capacity of zero with on-demand billing, but the API does not.
		dropZeroCapacity(&t.Create.ProvisionedThroughput)
		for i := range t.Create.GlobalSecondaryIndexes {
			dropZeroCapacity(&t.Create.GlobalSecondaryIndexes[i].ProvisionedThroughput)
		}
	}
	return nil
}

func dropZeroCapacity(p **types.ProvisionedThroughput) {
	if *p != nil && aws.ToInt64((*p).ReadCapacityUnits) == 0 && aws.ToInt64((*p).WriteCapacityUnits) == 0 {
		*p = nil
	}
}

// tags reads a list of tags, or SAM's object.
func (c *template) tags(n *node) (tags []types.Tag) {
	if n.is(mapKind) {
		for i, key := range n.keys {
			if value := optional[string](c.reader, "the tag "+key.text, n.children[i]); value != nil {
				tags = append(tags, types.Tag{Key: &key.text, Value: value})
			}
		}
	} else if !n.absent() && !n.is(listKind) {
		c.Warnings = append(c.Warnings, n.mismatch("Tags", "a list").Error()+"; the tags are not applied")
	}
	for _, element := range n.elements() {
		if tag := optional[types.Tag](c.reader, "a tag", element); tag != nil && (tag.Key == nil || tag.Value == nil) {
			c.warnf(element.Position, "a tag is not applied: it needs Key and Value")
		} else if tag != nil {
			tags = append(tags, *tag)
		}
	}
	return tags
}

func (c *template) simpleTable(t *Table, p *node) error {
	var s struct {
		TableName             string
		PrimaryKey            struct{ Name, Type string }
		ProvisionedThroughput *types.ProvisionedThroughput
	}
	s.PrimaryKey.Name, s.PrimaryKey.Type = "id", "String"
	c.skip(c.root.get("Globals", "SimpleTable"), unsupported...)
	if err := c.decode("a SimpleTable", c.skip(p, unsupported...).without("Tags", "PointInTimeRecoverySpecification"), &s); err != nil {
		return err
	}
	kind := map[string]types.ScalarAttributeType{"String": "S", "Number": "N", "Binary": "B"}[s.PrimaryKey.Type]
	if kind == "" {
		return p.get("PrimaryKey", "Type").mismatch("Type", "String, Number or Binary")
	}
	d := &t.Create
	t.Name, t.Recovery, d.Tags = cmp.Or(s.TableName, t.LogicalID), c.recovery(p), c.tags(p.get("Tags"))
	d.AttributeDefinitions = []types.AttributeDefinition{{AttributeName: &s.PrimaryKey.Name, AttributeType: kind}}
	d.KeySchema = []types.KeySchemaElement{{AttributeName: &s.PrimaryKey.Name, KeyType: types.KeyTypeHash}}
	if d.ProvisionedThroughput = s.ProvisionedThroughput; d.ProvisionedThroughput == nil {
		d.BillingMode = types.BillingModePayPerRequest
	}
	return nil
}

// globalTable makes an on-demand table, because a global table's provisioned capacity comes from auto scaling.
func (c *template) globalTable(t *Table, p *node) error {
	capacity := []string{
		"WriteProvisionedThroughputSettings", "WriteOnDemandThroughputSettings", "ReadProvisionedThroughputSettings", "ReadOnDemandThroughputSettings",
	}
	common := c.skip(p, capacity...).without("Replicas", "MultiRegionConsistency", "GlobalTableWitnesses")
	common = common.with("GlobalSecondaryIndexes", p.get("GlobalSecondaryIndexes").mapped(func(x *node) *node { return c.skip(x, capacity...) }))
	if err := c.table(t, common); err != nil {
		return err
	}
	if t.Create.BillingMode != types.BillingModePayPerRequest && t.Create.ProvisionedThroughput == nil {
		c.warnf(t.Position, "provisioned capacity is not applied: %s is on demand", t.Name)
		t.Create.BillingMode = types.BillingModePayPerRequest
	}
	var consistency string
	if err := c.decode("MultiRegionConsistency", p.get("MultiRegionConsistency"), &consistency); err != nil {
		return err
	}
	if t.Strong = consistency == "STRONG"; !t.Strong && consistency != "" && consistency != "EVENTUAL" {
		return p.get("MultiRegionConsistency").mismatch("MultiRegionConsistency", "EVENTUAL or STRONG")
	}
	for _, member := range []string{"Replicas", "GlobalTableWitnesses"} {
		list := p.get(member)
		if !list.absent() && !list.is(listKind) {
			return list.mismatch(member, "a list")
		}
		for _, n := range list.elements() {
			var s struct {
				Region                    string
				DeletionProtectionEnabled *bool
				TableClass                types.TableClass
			}
			indexes := n.get("GlobalSecondaryIndexes")
			for _, x := range indexes.elements() {
				c.skip(x, slices.Concat(capacity, unsupported)...)
			}
			var policies Policies
			rest := c.skip(c.takePolicies(n, "ReplicaStreamSpecification", &policies), slices.Concat(capacity, unsupported, []string{"ReplicaStreamSpecification"})...)
			if err := c.decode("a replica", rest.without("Tags", "PointInTimeRecoverySpecification", "GlobalSecondaryIndexes"), &s); err != nil {
				return err
			} else if s.Region == "" {
				return n.errorf("the replica has no Region")
			}
			t.Replicas = append(t.Replicas, Replica{s.Region, member != "Replicas", c.tags(n.get("Tags")), c.recovery(n), s.DeletionProtectionEnabled, s.TableClass, policies})
		}
	}
	return nil
}

// customReplicas reads the custom resources that CDK's Table makes of its replicationRegions.
func (c *template) customReplicas(resources *node, tables map[string]*Table) {
	for i, id := range resources.names() {
		resource := resources.children[i]
		if resource.get("Type").str() != "Custom::DynamoDBReplica" {
			continue
		}
		t, region := tables[resource.get("Properties", "TableName", "Ref").str()], c.resolve(resource.get("Properties", "Region")).str()
		if t == nil || region == "" {
			c.warnf(id.Position, "the replica %s is skipped: its table or region is unknown", id.text)
			continue
		}
		if len(t.Replicas) == 0 {
			t.Replicas = []Replica{{Region: cmp.Or(c.awsRegion.str(), c.region())}}
		}
		t.Replicas = append(t.Replicas, Replica{Region: region})
	}
}
