package process_test

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

func TestDisabledTTLIsOffInEveryPartitionOfEveryRegion(t *testing.T) {
	regions := start(t, "eu", "us")
	table(t, regions, "orders")
	eu, name := regions[0], aws.String("orders")
	eu.until(t, "the replica's version", func(s *catalog.State) bool { return s.Tables["orders"].Global.Members["us"].CanDrain })
	update := func(enabled bool) {
		spec := &types.TimeToLiveSpecification{AttributeName: aws.String("ttl"), Enabled: &enabled}
		if _, err := eu.client.UpdateTimeToLive(t.Context(), &dynamodb.UpdateTimeToLiveInput{TableName: name, TimeToLiveSpecification: spec}); err != nil {
			t.Fatal(err)
		}
	}
	update(true)
	regions[1].until(t, "TTL", func(s *catalog.State) bool { return s.Tables["orders"].Expires != "" })
	update(false)
	for attempt := 0; ; attempt++ { // each call waits for the change
		out, err := eu.client.DescribeTimeToLive(t.Context(), &dynamodb.DescribeTimeToLiveInput{TableName: name})
		if err != nil || attempt == 100 {
			t.Fatalf("TTL is not disabled: %v", err)
		}
		if out.TimeToLiveDescription.TimeToLiveStatus == types.TimeToLiveStatusDisabled {
			break
		}
	}
	for _, r := range regions {
		for _, p := range r.node.Catalog().State().Tables["orders"].Partitions {
			g, _ := r.node.Host().Group(p.Group)
			if s := g.Machine().Meta().Settings; s == nil || s.TTLAttribute != "" {
				t.Errorf("partition %v in %s has settings %+v", p.Group, r.name, s)
			}
		}
	}
}
