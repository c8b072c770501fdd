package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/storage/limits"
)

func resolution(value string) []types.Tag {
	return []types.Tag{{Key: aws.String(catalog.ConflictResolutionTag), Value: &value}}
}

func counters(names string) []types.Tag {
	return []types.Tag{{Key: aws.String(catalog.CountersTag), Value: &names}}
}

func removeTag(t *testing.T, n *processtest.Node, key string) {
	t.Helper()
	_, err := n.Client.UntagResource(t.Context(), &dynamodb.UntagResourceInput{ResourceArn: ordersARNAt(n), TagKeys: []string{key}})
	expectError(t, err, "")
}

func listTags(t *testing.T, n *processtest.Node) map[string]string {
	t.Helper()
	out, err := n.Client.ListTagsOfResource(t.Context(), &dynamodb.ListTagsOfResourceInput{ResourceArn: ordersARNAt(n)})
	expectError(t, err, "")
	tags := map[string]string{}
	for _, tag := range out.Tags {
		tags[*tag.Key] = *tag.Value
	}
	return tags
}

// expectMerge checks, without waiting, the setting of each partition: "item", or "attribute" and the counters.
func expectMerge(t *testing.T, want string, nodes ...*processtest.Node) {
	t.Helper()
	for _, n := range nodes {
		for _, p := range n.Record("orders").Partitions {
			peer, ok := n.Node().Peer(p.Group)
			if !ok {
				t.Fatalf("%s has no peer of group %d", n.Name, p.Group)
			}
			got := "item"
			if s := peer.Machine().Meta().Settings; s != nil && s.MergeAttributes {
				got = strings.Join(append([]string{"attribute"}, s.Counters...), " ")
			}
			if got != want {
				t.Fatalf("group %d in %s follows %q, want %q", p.Group, n.Region, got, want)
			}
		}
	}
}

// awaitTag waits until clients see a tag's value, or its absence for "".
func awaitTag(t *testing.T, d *processtest.Deployment, key, want string, nodes ...*processtest.Node) {
	t.Helper()
	for _, n := range nodes {
		d.Await(fmt.Sprintf("%s=%s in %s", key, want, n.Region), func() bool { return listTags(t, n)[key] == want })
	}
}

func TestMergeTagsAreShared(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: threeRegions.Regions}, func(t *testing.T, d *processtest.Deployment) {
		ap, eu, us := d.At("ap"), d.At("eu"), d.At("us")
		// Terraform's order: the table with its tags, then each replica and its tags.
		both := slices.Concat(resolution("attribute"), counters("views likes views"))
		eu.CreateTable("orders", func(in *dynamodb.CreateTableInput) { in.Tags = both })
		expectMerge(t, "attribute likes views", eu)
		eu.AddReplicas("orders", "ap")
		expectMerge(t, "attribute likes views", ap)
		epoch := ap.Record("orders").Epoch
		if tag(t, ap, both, ""); ap.Record("orders").Epoch != epoch {
			t.Error("repeating the tags changed the settings")
		}
		ap.AddReplicas("orders", "us")
		us.Split("orders")
		expectMerge(t, "attribute likes views", us)

		// The tags come and go one by one, in either order.
		removeTag(t, ap, catalog.ConflictResolutionTag)
		expectMerge(t, "item", ap)
		tag(t, ap, counters("stock"), "")
		expectMerge(t, "item", ap)
		awaitTag(t, d, catalog.CountersTag, "stock", eu, us)
		expectMerge(t, "item", eu, us)
		tag(t, us, resolution("attribute"), "")
		expectMerge(t, "attribute stock", us)
		awaitTag(t, d, catalog.ConflictResolutionTag, "attribute", ap, eu)
		expectMerge(t, "attribute stock", ap, eu)
		removeTag(t, eu, catalog.CountersTag)
		expectMerge(t, "attribute", eu)
		awaitTag(t, d, catalog.CountersTag, "", ap, us)
		for _, n := range []*processtest.Node{ap, eu, us} {
			if status := n.Record("orders").Status; status != catalog.Active {
				t.Errorf("the table in %s is %s", n.Region, status)
			}
		}

		// No change needs all regions.
		d.Stop(us.Name)
		tag(t, eu, counters("stock"), "")
		expectMerge(t, "attribute stock", eu)
		tag(t, eu, resolution("item"), "")
		awaitTag(t, d, catalog.ConflictResolutionTag, "item", ap)
		tag(t, ap, resolution("attribute"), "")
		awaitTag(t, d, catalog.ConflictResolutionTag, "attribute", eu)
		expectMerge(t, "attribute stock", ap, eu)
	})
}

func TestMergeTagsAreValidated(t *testing.T) {
	processtest.Run(t, threeRegions, func(t *testing.T, d *processtest.Deployment) {
		eu := d.At("eu")
		var names []string
		for i := range limits.MaxCounters + 1 {
			names = append(names, fmt.Sprint("n", i))
		}
		refused := map[string][]types.Tag{
			"expected attribute or item":               resolution("Attribute"),
			"separate the attribute names with spaces": counters("a,b"),
			"expected attribute names":                 counters(" "),
			"the key attribute pk cannot be a counter": slices.Concat(resolution("attribute"), counters("a pk")),
			"m.x looks like a nested path":             counters("a m.x"),
			"at most 32 counters":                      counters(strings.Join(names, " ")),
		}
		eu.CreateTable("orders", func(in *dynamodb.CreateTableInput) {
			for refusal, tags := range refused {
				invalid := *in
				invalid.Tags = tags
				_, err := eu.Client.CreateTable(t.Context(), &invalid)
				expectError(t, err, refusal)
			}
		})
		for refusal, tags := range refused {
			tag(t, eu, tags, refusal)
		}
		if tags := listTags(t, eu); len(tags) > 0 {
			t.Errorf("refused requests have left %v", tags)
		}
		tag(t, eu, slices.Concat(resolution("attribute"), counters(strings.Join(names[1:], " "))), "")

		// A name with a dot that an earlier release has accepted stays a counter.
		_, stored := eu.Node().UpdateTable(t.Context(), "orders", func(t *catalog.Table) error {
			t.Tags = map[string]string{catalog.ConflictResolutionTag: "attribute", catalog.CountersTag: "a.b"}
			return nil
		})
		expectError(t, stored, "")
		tag(t, eu, counters("a.b c"), "")
		expectMerge(t, "attribute a.b c", eu)

		const strong = " is not supported for tables with MultiRegionConsistency STRONG"
		_, err := eu.Client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{
			TableName: aws.String("orders"), MultiRegionConsistency: types.MultiRegionConsistencyStrong,
			ReplicaUpdates: []types.ReplicationGroupUpdate{
				{Create: &types.CreateReplicationGroupMemberAction{RegionName: aws.String("ap")}},
				{Create: &types.CreateReplicationGroupMemberAction{RegionName: aws.String("us")}},
			},
		})
		expectError(t, err, catalog.ConflictResolutionTag+strong)
		removeTag(t, eu, catalog.ConflictResolutionTag)
		eu.MakeStrong("orders", "ap", "us")
		tag(t, eu, resolution("attribute"), catalog.ConflictResolutionTag+strong)
		tag(t, eu, counters("a"), catalog.CountersTag+strong)
		tag(t, eu, resolution("item"), "")
	})
}
