package autoscaling

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
)

const (
	// maxUnits is the largest capacity that Application Auto Scaling can show.
	maxUnits      = 1<<31 - 1
	maxPolicyName = 256
	// maxUpdates bounds each list of a request. It is far above any valid one.
	maxUpdates = 256
)

var printable = regexp.MustCompile(`^[ -~]*$`)

// replicaSubject is a dimension of one replica. The region of a write dimension is empty, since all share it.
type replicaSubject struct {
	catalog.ScalingDimension
	region string
}

// replicaChange is the new settings of a subject.
type replicaChange struct {
	replicaSubject
	settings *types.AutoScalingSettingsUpdate
}

func (c replicaChange) disables() bool { return aws.ToBool(c.settings.AutoScalingDisabled) }

func checkReplicaUpdateSize(in *dynamodb.UpdateTableReplicaAutoScalingInput) error {
	longest := max(len(in.ReplicaUpdates), len(in.GlobalSecondaryIndexUpdates))
	for _, u := range in.ReplicaUpdates {
		longest = max(longest, len(u.ReplicaGlobalSecondaryIndexUpdates))
	}
	if longest > maxUpdates {
		return awsjson.Validationf("A request can name at most %d replicas and %[1]d indexes", maxUpdates)
	}
	return nil
}

// replicaParser collects the changes of a request, and its violations of the API model.
type replicaParser struct {
	constraints validate.Set
	changes     []replicaChange
}

// parseChanges validates a request as far as that is possible without the table.
func parseChanges(table string, in *dynamodb.UpdateTableReplicaAutoScalingInput) ([]replicaChange, error) {
	if err := checkReplicaUpdateSize(in); err != nil {
		return nil, err
	}
	var p replicaParser
	p.add("provisionedWriteCapacityAutoScalingUpdate", "", nil, in.ProvisionedWriteCapacityAutoScalingUpdate)
	p.requireNotEmpty("globalSecondaryIndexUpdates", in.GlobalSecondaryIndexUpdates != nil, len(in.GlobalSecondaryIndexUpdates))
	for i, x := range in.GlobalSecondaryIndexUpdates {
		at := fmt.Sprintf("globalSecondaryIndexUpdates.%d.member.", i+1)
		p.requireIndex(at, x.IndexName)
		p.add(at+"provisionedWriteCapacityAutoScalingUpdate", "", x.IndexName, x.ProvisionedWriteCapacityAutoScalingUpdate)
	}
	p.requireNotEmpty("replicaUpdates", in.ReplicaUpdates != nil, len(in.ReplicaUpdates))
	for i, u := range in.ReplicaUpdates {
		at, region := fmt.Sprintf("replicaUpdates.%d.member.", i+1), aws.ToString(u.RegionName)
		p.constraints.Present(region != "", at+"regionName")
		p.add(at+"replicaProvisionedReadCapacityAutoScalingUpdate", region, nil, u.ReplicaProvisionedReadCapacityAutoScalingUpdate)
		for j, x := range u.ReplicaGlobalSecondaryIndexUpdates {
			at := fmt.Sprintf("%sreplicaGlobalSecondaryIndexUpdates.%d.member.", at, j+1)
			p.requireIndex(at, x.IndexName)
			p.add(at+"provisionedReadCapacityAutoScalingUpdate", region, x.IndexName, x.ProvisionedReadCapacityAutoScalingUpdate)
		}
	}
	if err := p.constraints.Err(); err != nil {
		return nil, err
	}
	if len(p.changes) == 0 {
		return nil, invalidReplicaUpdate(table, "At least one auto scaling setting of the table, an index or a replica is required.")
	}
	seen := map[replicaSubject]bool{}
	for _, c := range p.changes {
		if seen[c.replicaSubject] {
			return nil, invalidReplicaUpdate(table, "A request can update each auto scaling setting only once.")
		}
		seen[c.replicaSubject] = true
		if err := c.check(table); err != nil {
			return nil, err
		}
	}
	return p.changes, nil
}

func (p *replicaParser) requireNotEmpty(member string, given bool, length int) {
	p.constraints.Require(!given || length > 0, member, "'[]'", "Member must have length greater than or equal to 1")
}

func (p *replicaParser) requireIndex(at string, name *string) {
	p.constraints.Present(name != nil, at+"indexName")
	p.constraints.Name(tables.Text(name), at+"indexName")
}

func (p *replicaParser) add(member, region string, index *string, s *types.AutoScalingSettingsUpdate) {
	if s == nil {
		return
	}
	d := catalog.ScalingDimension{Index: aws.ToString(index), Write: region == ""}
	p.changes = append(p.changes, replicaChange{replicaSubject{d, region}, s})
	c := &p.constraints
	c.AtLeast(tables.Int(s.MinimumUnits), member+".minimumUnits", 1)
	c.AtLeast(tables.Int(s.MaximumUnits), member+".maximumUnits", 1)
	c.AtMost(tables.Int(s.MaximumUnits), member+".maximumUnits", maxUnits)
	policy := s.ScalingPolicyUpdate
	if policy == nil {
		return
	}
	member += ".scalingPolicyUpdate."
	c.Length(tables.Text(policy.PolicyName), member+"policyName", 1, maxPolicyName)
	c.RequireUnshown(printable.MatchString(aws.ToString(policy.PolicyName)), member+"policyName", `Member must satisfy regular expression pattern: \p{Print}+`)
	member += "targetTrackingScalingPolicyConfiguration"
	tracking := policy.TargetTrackingScalingPolicyConfiguration
	c.Present(tracking != nil, member)
	if tracking != nil {
		c.Present(tracking.TargetValue != nil, member+".targetValue")
		c.AtLeast(tables.Int(tracking.ScaleInCooldown), member+".scaleInCooldown", 0)
		c.AtLeast(tables.Int(tracking.ScaleOutCooldown), member+".scaleOutCooldown", 0)
	}
}

// check validates how the members of a change fit together.
func (c replicaChange) check(table string) error {
	s := c.settings
	var given, missing []string
	for _, member := range []struct {
		name string
		set  bool
	}{
		{"'MaximumUnits'", s.MaximumUnits != nil},
		{"'MinimumUnits'", s.MinimumUnits != nil},
		{"'ScalingPolicyUpdate'", s.ScalingPolicyUpdate != nil},
	} {
		if member.set {
			given = append(given, member.name)
		} else {
			missing = append(missing, member.name)
		}
	}
	if s.AutoScalingRoleArn != nil {
		given = append(given, "'AutoScalingRoleArn'")
	}
	switch {
	case c.disables() && len(given) > 0:
		return invalidReplicaUpdate(table, "Parameters %s must be left blank when auto scaling is being disabled.", strings.Join(given, ", "))
	case c.disables():
		return nil
	case len(missing) > 0:
		return invalidReplicaUpdate(table, "Parameters %s are required unless auto scaling is being disabled.", strings.Join(missing, ", "))
	case *s.MaximumUnits < *s.MinimumUnits:
		return awsjson.Validationf("Maximum capacity cannot be less than minimum capacity")
	case s.AutoScalingRoleArn != nil && !tables.IsRoleARN(*s.AutoScalingRoleArn):
		return invalidReplicaUpdate(table, "AutoScalingRoleArn must be the ARN of an IAM role.")
	}
	percent := *s.ScalingPolicyUpdate.TargetTrackingScalingPolicyConfiguration.TargetValue
	if percent >= tables.MinTargetPercent && percent <= tables.MaxTargetPercent {
		return nil
	}
	return invalidReplicaUpdate(table, "TargetValue must be between %d and %d.", tables.MinTargetPercent, tables.MaxTargetPercent)
}

func invalidReplicaUpdate(table, format string, args ...any) error {
	return awsjson.Validationf("Failed to update settings for global table with name: ‘%s’: %s", table, fmt.Sprintf(format, args...))
}
