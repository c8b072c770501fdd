package integration

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/processtest"
)

var threeRegions = processtest.Options{Regions: map[string]int{"ap": 1, "eu": 1, "us": 1}, Partitions: 1}

func writers(regions string) []types.Tag {
	return []types.Tag{{Key: aws.String(catalog.WriteRegionsTag), Value: &regions}}
}

func tag(t *testing.T, n *processtest.Node, tags []types.Tag, refusal string) {
	t.Helper()
	_, err := n.Client.TagResource(t.Context(), &dynamodb.TagResourceInput{ResourceArn: ordersARNAt(n), Tags: tags})
	expectError(t, err, refusal)
}

func untag(t *testing.T, n *processtest.Node) {
	t.Helper()
	_, err := n.Client.UntagResource(t.Context(), &dynamodb.UntagResourceInput{ResourceArn: ordersARNAt(n), TagKeys: []string{catalog.WriteRegionsTag}})
	expectError(t, err, "")
}

func TestWriteRegionsAreShared(t *testing.T) {
	processtest.Run(t, threeRegions, func(t *testing.T, d *processtest.Deployment) {
		ap, eu, us := d.At("ap"), d.At("eu"), d.At("us")
		await := func(want string, nodes ...*processtest.Node) {
			t.Helper()
			for _, n := range nodes {
				d.Await(n.Name+" has the write regions "+want, func() bool { return strings.Join(n.Record("orders").WriteRegions(), " ") == want })
			}
		}
		// Terraform's order: the table with its tags, then each replica and its tags.
		eu.CreateTable("orders", func(in *dynamodb.CreateTableInput) { in.Tags = writers("us") })
		eu.AddReplicas("orders", "ap")
		tag(t, ap, writers("us"), "")
		await("", ap, eu)
		eu.AddReplicas("orders", "us")
		await("us", ap, eu, us)
		untag(t, ap)
		await("", ap, eu, us)

		var full []types.Tag
		for i := range 50 {
			full = append(full, types.Tag{Key: aws.String(fmt.Sprint(i)), Value: aws.String("")})
		}
		tag(t, eu, full, "")
		tag(t, us, writers("us"), "")
		await("us", ap, eu, us)

		d.Stop(us.Name)
		tag(t, eu, writers("eu ap"), "")
		await("eu ap", ap, eu)
		if tags := ap.Record("orders").Tags; len(tags) != 1 {
			t.Errorf("ordinary tags were shared: %v", tags)
		}
		untag(t, ap)
		await("", ap, eu)
		tag(t, ap, writers("ap"), "")
		await("ap", ap, eu)
	})
}

func TestWriteRegionsAreValidated(t *testing.T) {
	processtest.Run(t, threeRegions, func(t *testing.T, d *processtest.Deployment) {
		eu := d.At("eu")
		eu.CreateTable("orders", func(in *dynamodb.CreateTableInput) {
			mistyped := *in
			mistyped.Tags = writers("ue")
			_, err := eu.Client.CreateTable(t.Context(), &mistyped)
			expectError(t, err, "ue is neither")
		})
		tag(t, eu, writers(""), "expected region names")
		tag(t, eu, writers(" "), "expected region names")
		tag(t, eu, writers("eu su"), "su is neither")
		tag(t, eu, writers("us"), "none of these regions")
		tag(t, eu, writers("eu us"), "")

		const strong = "write-regions is not supported for tables with MultiRegionConsistency STRONG"
		_, err := eu.Client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{
			TableName: aws.String("orders"), MultiRegionConsistency: types.MultiRegionConsistencyStrong,
			ReplicaUpdates: []types.ReplicationGroupUpdate{
				{Create: &types.CreateReplicationGroupMemberAction{RegionName: aws.String("ap")}},
				{Create: &types.CreateReplicationGroupMemberAction{RegionName: aws.String("us")}},
			},
		})
		expectError(t, err, strong)
		untag(t, eu)
		eu.MakeStrong("orders", "ap", "us")
		tag(t, eu, writers("eu"), strong)
	})
}
