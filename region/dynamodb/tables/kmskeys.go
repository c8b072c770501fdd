package tables

import (
	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/region/protocol/arn"
)

// DefaultKMSAlias is the alias of the AWS managed key for DynamoDB.
const DefaultKMSAlias = "alias/aws/dynamodb"

// KMSKeys names the keys of one account in one region.
type KMSKeys struct{ Region, Account string }

// ARN returns the ARN of a resource such as "key/ID" or "alias/NAME".
func (k KMSKeys) ARN(resource string) string {
	return arn.Format("kms", k.Region, k.Account, resource)
}

// ID returns the ID of the key behind an alias. It is derived from the alias's ARN, so all nodes
// agree on it without storing it. Clients keep it in their state: the derivation must not change.
func (k KMSKeys) ID(alias string) string {
	return uuid.NewSHA1(uuid.NameSpaceURL, []byte(k.ARN(alias))).String()
}

// Resolve returns the ARN of the key behind an alias.
func (k KMSKeys) Resolve(alias string) string { return k.ARN("key/" + k.ID(alias)) }

// IsDefault reports whether an alias, alias ARN, key ID or key ARN names the AWS managed key.
func (k KMSKeys) IsDefault(name string) bool {
	return name == DefaultKMSAlias || name == k.ARN(DefaultKMSAlias) || name == k.ID(DefaultKMSAlias) || name == k.Resolve(DefaultKMSAlias)
}
