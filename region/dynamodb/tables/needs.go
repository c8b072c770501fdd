package tables

import (
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
)

// subject holds the request members that identify a resource.
type subject struct {
	TableName, GlobalTableName, ResourceArn *string
}

// The permissions of an operation's own action, by the kind of resource.
var (
	onTable       = on(func(s *subject) string { return "table/" + validate.TableName(aws.ToString(s.TableName)) })
	onAllTables   = on(func(*subject) string { return "table/*" })
	onGlobalTable = on(func(s *subject) string { return "global-table/" + aws.ToString(s.GlobalTableName) })
	onReplica     = also(onGlobalTable, func(s *subject) ([]access.Need, error) {
		return []access.Need{{Resource: "table/" + aws.ToString(s.GlobalTableName)}}, nil
	})
	onNamed = on(func(s *subject) string {
		parsed, _ := arn.Parse(aws.ToString(s.ResourceArn))
		return parsed.Resource
	})
	// These are for the operations that take an ARN of another account.
	onAnyTable = on(func(s *subject) string { return access.TableResource(aws.ToString(s.TableName)) })
	onAnyNamed = on(func(s *subject) string { return access.Resource(aws.ToString(s.ResourceArn)) })
)

func on(resource func(*subject) string) access.Permissions {
	return access.Decoded(func(s *subject) ([]access.Need, error) { return []access.Need{{Resource: resource(s)}}, nil })
}

// also adds further needs. They take the operation's own input type, so that both see the same request.
func also[In any](first access.Permissions, further func(*In) ([]access.Need, error)) access.Permissions {
	return func(body []byte) ([]access.Need, error) {
		needs, err := first(body)
		if err != nil {
			return nil, err
		}
		more, err := access.Decoded(further)(body)
		return append(needs, more...), err
	}
}

func createTableNeeds(in *CreateTableInput) ([]access.Need, error) {
	table := "table/" + validate.TableName(aws.ToString(in.TableName))
	tags := requestTags(in.Tags)
	untagged := access.KnownTags(nil) // a table that still has the name is not the one to be created
	needs := []access.Need{{Resource: table, SetTags: tags, ResourceTags: untagged}}
	if len(tags) > 0 {
		needs = append(needs, access.Need{Action: "TagResource", Resource: table, SetTags: tags, ResourceTags: untagged})
	}
	if in.ResourcePolicy != nil {
		needs = append(needs, access.Need{Action: "PutResourcePolicy", Resource: table, ResourceTags: untagged})
		needs = append(needs, lockoutCheck(table, *in.ResourcePolicy, access.KnownTags(tags))...)
	}
	if source, ok := arn.Parse(aws.ToString(in.GlobalTableSourceArn)); ok {
		needs = append(needs, access.Need{Action: "AssociateTableReplica", Resource: source.Resource, Region: source.Region})
	}
	return needs, nil
}

func putPolicyNeeds(in *dynamodb.PutResourcePolicyInput) ([]access.Need, error) {
	if in.ConfirmRemoveSelfResourceAccess {
		return nil, nil
	}
	parsed, _ := arn.Parse(aws.ToString(in.ResourceArn))
	return lockoutCheck(parsed.Resource, aws.ToString(in.Policy), nil), nil
}

// lockoutCheck requires that the caller can still replace a policy once it is attached. An invalid
// policy needs no check: the operation refuses it. tags are those that a new table will have.
func lockoutCheck(resource, text string, tags access.TagSource) []access.Need {
	if len(text) > maxPolicy {
		return nil
	}
	proposed, err := policy.ParseResource([]byte(text))
	if err != nil {
		return nil
	}
	return []access.Need{{Action: "PutResourcePolicy", Resource: resource, Proposed: proposed, ResourceTags: tags}}
}
