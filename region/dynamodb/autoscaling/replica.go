package autoscaling

import (
	"context"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const updateReplicasAction = "UpdateTableReplicaAutoScaling"

// replicaAPI serves the operations.
type replicaAPI struct {
	tables *tables.Control
	// noHistory says that the metric history is off, so that no policy could take effect here.
	noHistory bool
	now       func() time.Time
	// member is the account of tables, or empty for the management account.
	member string
}

// ReplicaFeature serves DescribeTableReplicaAutoScaling and UpdateTableReplicaAutoScaling. They show and
// change the scalable targets of all replicas of a table through one region.
func ReplicaFeature(metricHistory bool) service.Feature {
	return func(env *service.Env) (service.Service, error) {
		api := &replicaAPI{tables: service.Use[*tables.Control](env), noHistory: !metricHistory, now: env.Node().Now}
		return service.Service{Operations: api.Operations()}, nil
	}
}

// Operations returns the operations with their permissions.
func (a *replicaAPI) Operations() access.Operations {
	return access.PerAccount(func(member string) access.Operations {
		own := *a
		own.tables, own.member = a.tables.In(member), member
		return own.operations()
	})
}

func (a *replicaAPI) operations() access.Operations {
	return access.Operations{
		access.DynamoDB("DescribeTableReplicaAutoScaling", access.Decoded(a.describeNeeds), awsjson.Shaped(a.describe)),
		access.DynamoDB(updateReplicasAction, a.updateNeeds, awsjson.Shaped(a.update)),
	}
}

// qualify returns the catalog's name for a TableName that has not been validated.
func (a *replicaAPI) qualify(name *string) string {
	return schema.QualifiedName(a.member, validate.TableName(aws.ToString(name)))
}

func (a *replicaAPI) describeNeeds(in *dynamodb.DescribeTableReplicaAutoScalingInput) ([]access.Need, error) {
	return []access.Need{{Resource: "table/" + a.qualify(in.TableName)}}, nil
}

// updateNeeds requires the action in this region and in each region whose settings change.
func (a *replicaAPI) updateNeeds(body []byte) ([]access.Need, error) {
	var in dynamodb.UpdateTableReplicaAutoScalingInput
	if err := awsjson.Unmarshal(body, &in); err != nil {
		return nil, err
	}
	if err := checkReplicaUpdateSize(&in); err != nil {
		return nil, err
	}
	name := a.qualify(in.TableName)
	var regions []string
	for _, u := range in.ReplicaUpdates {
		regions = append(regions, aws.ToString(u.RegionName))
	}
	if in.ProvisionedWriteCapacityAutoScalingUpdate != nil || len(in.GlobalSecondaryIndexUpdates) > 0 {
		t, err := a.tables.Lookup(name, nil)
		if err != nil {
			return nil, err
		}
		if t != nil {
			regions = append(regions, a.tables.ReplicaRegions(t)...)
		}
	}
	slices.Sort(regions)
	needs := []access.Need{{Action: updateReplicasAction, Resource: "table/" + name}}
	for _, region := range slices.Compact(regions) {
		if region != a.tables.Region() {
			needs = append(needs, access.Need{Action: updateReplicasAction, Resource: "table/" + name, Region: region})
		}
	}
	return needs, nil
}

func (a *replicaAPI) describe(ctx context.Context, in *dynamodb.DescribeTableReplicaAutoScalingInput) (*dynamodb.DescribeTableReplicaAutoScalingOutput, error) {
	name, err := a.tables.TableName(in.TableName)
	if err != nil {
		return nil, err
	}
	t, err := a.lookup(ctx, name)
	if err != nil {
		return nil, err
	}
	return &dynamodb.DescribeTableReplicaAutoScalingOutput{TableAutoScalingDescription: a.describeTable(t)}, nil
}

// lookup returns the latest record of a table that has replicas.
func (a *replicaAPI) lookup(ctx context.Context, name string) (*catalog.Table, error) {
	a.tables.CatchUp(ctx)
	t, err := a.tables.Lookup(name, noGlobalTable(name))
	if err != nil {
		return nil, err
	}
	if len(a.tables.ReplicaRegions(t)) == 1 {
		return nil, noGlobalTable(name)
	}
	return t, nil
}

func noGlobalTable(name string) error {
	return storage.Errorf(storage.ResourceNotFound, "Global table with name: '%s' does not exist.", name)
}
