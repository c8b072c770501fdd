// Package arn parses and prints Amazon Resource Names.
package arn

import (
	"cmp"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/storage/schema"
)

// ResolveAlias returns s with account in place of an alias. Any other text is returned unchanged.
func ResolveAlias(s, account string, aliases []string) string {
	a, ok := Parse(s)
	if !ok || !slices.Contains(aliases, a.Account) {
		return s
	}
	return strings.Join([]string{"arn", a.Partition, a.Service, a.Region, account, a.Resource}, ":")
}

// ARN is an Amazon Resource Name in parts: arn:aws:dynamodb:eu-1:0123:table/t.
type ARN struct {
	Partition, Service, Region, Account, Resource string
}

// Is reports whether s is meant as an ARN rather than as a name. It need not be valid.
func Is(s string) bool { return strings.HasPrefix(s, "arn:") }

// Parse reports false if s does not have the six parts of an ARN.
func Parse(s string) (ARN, bool) {
	parts := strings.SplitN(s, ":", 6)
	if len(parts) < 6 || parts[0] != "arn" {
		return ARN{}, false
	}
	return ARN{Partition: parts[1], Service: parts[2], Region: parts[3], Account: parts[4], Resource: parts[5]}, true
}

// Format returns an ARN in the partition aws.
func Format(service, region, account, resource string) string {
	return "arn:aws:" + service + ":" + region + ":" + account + ":" + resource
}

// Table returns the ARN of a table. account is that of a name that is not qualified. A region without a name is "local".
func Table(region, account, table string) string {
	member, name := schema.SplitName(table)
	return Format("dynamodb", cmp.Or(region, "local"), cmp.Or(member, account), "table/"+name)
}

// IAM returns the ARN of a user, a role or an identity provider.
func IAM(account, resource string) string { return Format("iam", "", account, resource) }

// S3Prefix precedes the path of a bucket or an object.
const S3Prefix = "arn:aws:s3:::"
