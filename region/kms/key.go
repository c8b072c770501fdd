package kms

import (
	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/region/internal/arn"
)

// DefaultAlias is the alias of the AWS managed key for DynamoDB.
const DefaultAlias = "alias/aws/dynamodb"

// Keys names the keys of one account in one region.
type Keys struct{ Region, Account string }

// ARN returns the ARN of a resource such as "key/ID" or "alias/NAME".
func (k Keys) ARN(resource string) string {
	return arn.Format("kms", k.Region, k.Account, resource)
}

// ID returns the ID of the key behind an alias. It is derived from the alias's ARN, so all nodes
// agree on it without storing it. Clients keep it in their state: the derivation must not change.
func (k Keys) ID(alias string) string {
	return uuid.NewSHA1(uuid.NameSpaceURL, []byte(k.ARN(alias))).String()
}

// Resolve returns the ARN of the key behind an alias.
func (k Keys) Resolve(alias string) string { return k.ARN("key/" + k.ID(alias)) }

// IsDefault reports whether an alias, alias ARN, key ID or key ARN names the AWS managed key.
func (k Keys) IsDefault(name string) bool {
	return name == DefaultAlias || name == k.ARN(DefaultAlias) || name == k.ID(DefaultAlias) || name == k.Resolve(DefaultAlias)
}
