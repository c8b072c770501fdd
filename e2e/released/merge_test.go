package released

import (
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cmd/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

func tableARN(r *harness.Region, table string) *string {
	return new("arn:aws:dynamodb:" + r.Name + ":000000000000:table/" + table)
}

func (u *upgrade) tag(r *harness.Region, table, key, value string) error {
	_, err := sdk.Client(r).TagResource(u.ctx, &dynamodb.TagResourceInput{ResourceArn: tableARN(r, table), Tags: []types.Tag{{Key: &key, Value: &value}}})
	return err
}

// refusesMerge expects an error that SDKs do not retry and that names an outdated region.
func (u *upgrade) refusesMerge(table string, outdated *harness.Region) {
	u.t.Helper()
	err := u.tag(u.Regions[0], table, catalog.ConflictResolutionTag, catalog.ResolveByAttribute)
	if sdk.Code(err) != "ValidationException" || !strings.Contains(err.Error(), "cluster version 10") || !strings.Contains(err.Error(), "region "+outdated.Name) {
		u.t.Errorf("enabling attribute-level merge beside %s: %v", outdated.Name, err)
	}
}

// checkMergeTag checks whether a region lists attribute resolution among a table's tags.
func (u *upgrade) checkMergeTag(r *harness.Region, table string, want bool) error {
	out, err := sdk.Client(r).ListTagsOfResource(u.ctx, &dynamodb.ListTagsOfResourceInput{ResourceArn: tableARN(r, table)})
	if err != nil {
		return err
	}
	has := false
	for _, tag := range out.Tags {
		has = has || *tag.Key == catalog.ConflictResolutionTag && *tag.Value == catalog.ResolveByAttribute
	}
	if has != want {
		return fmt.Errorf("%s in %s has attribute resolution: %t", table, r.Name, has)
	}
	return nil
}
