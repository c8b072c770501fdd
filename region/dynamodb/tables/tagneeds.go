package tables

import (
	"context"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/access"
)

// requestTags tolerates missing members and repeated keys, which the operations refuse.
func requestTags(tags []types.Tag) map[string]string {
	byKey := map[string]string{}
	for _, tag := range tags {
		byKey[aws.ToString(tag.Key)] = aws.ToString(tag.Value)
	}
	return byKey
}

func (rn *replicaNeeds) tagNeeds(in *dynamodb.TagResourceInput) ([]access.Need, error) {
	return rn.tagChangeNeeds(in.ResourceArn, access.Need{SetTags: requestTags(in.Tags)})
}

func (rn *replicaNeeds) untagNeeds(in *dynamodb.UntagResourceInput) ([]access.Need, error) {
	return rn.tagChangeNeeds(in.ResourceArn, access.Need{RemoveTags: in.TagKeys})
}

// tagChangeNeeds applies a change to a resource. A Deny in any replica's region also refuses a change
// of a shared tag, as for UpdateTable.
func (rn *replicaNeeds) tagChangeNeeds(resourceARN *string, change access.Need) ([]access.Need, error) {
	change.Resource = access.Resource(aws.ToString(resourceARN))
	needs := []access.Need{change}
	if !slices.ContainsFunc(append(catalog.SharedTags(), catalog.StrongExtensionsTag), func(key string) bool {
		_, sets := change.SetTags[key]
		return sets || slices.Contains(change.RemoveTags, key)
	}) {
		return needs, nil
	}
	others, err := rn.otherReplicas(resourceARN)
	for _, region := range others {
		change.Region, change.DenyOnly = region, true
		needs = append(needs, change)
	}
	return needs, err
}

// authorizeTagChange repeats the authorization of a change against the record that it edits. The table
// may have been created, or its tags changed, since the request was first authorized. label is empty
// unless the tags are those of a stream.
func authorizeTagChange(ctx context.Context, t *catalog.Table, label string, change access.Need) error {
	change.Resource, change.Table = "table/"+t.Name, t
	if label != "" {
		change.Resource += "/stream/" + label
	}
	return access.Require(ctx, change)
}

// addedRegions lists the regions to which a request copies a table. A witness stores the items too.
func addedRegions(in *dynamodb.UpdateTableInput) []string {
	var regions regionUpdates
	for _, u := range in.ReplicaUpdates {
		if u.Create != nil {
			regions.add(u.Create.RegionName, nil)
		}
	}
	for _, u := range in.GlobalTableWitnessUpdates {
		if u.Create != nil {
			regions.add(u.Create.RegionName, nil)
		}
	}
	return regions.created
}
