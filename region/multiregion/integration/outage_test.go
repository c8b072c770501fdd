package integration

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/replication"
)

// outageAnswer is that of either route.
type outageAnswer struct {
	refusal string
	Periods []struct{ Source, Since, Until string }
	Writes  []struct {
		Key           struct{ PK struct{ S string } }
		OverwrittenBy struct{ Region string }
		Merged        []string
		Current       map[string]any
	}
	Rewritten int
	Gaps      []string
	Next      string
}

func getOutage(d *processtest.Deployment, node, path string) (a outageAnswer) {
	req := must.Get(http.NewRequest(http.MethodGet, d.At(node).OperationsURL+"/outage/"+path, nil))
	req.Host = "localhost"
	res := must.Get(d.HTTP.Do(req))
	defer res.Body.Close()
	body := must.Get(io.ReadAll(res.Body))
	if res.StatusCode != http.StatusOK {
		return outageAnswer{refusal: fmt.Sprint(res.StatusCode, " ", string(body))}
	}
	must.Get(0, json.Unmarshal(body, &a))
	return a
}

func (a outageAnswer) hasGap(text string) bool { return strings.Contains(fmt.Sprint(a.Gaps), text) }

func remove(t *testing.T, n *processtest.Node, pk string) {
	must.Get(n.Client.DeleteItem(t.Context(), &dynamodb.DeleteItemInput{TableName: aws.String("orders"), Key: key(pk)}))
}

// With four nodes, each partition is remote for one of them.
func TestOutageReportOfLateWrites(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 4, "us": 1}, Partitions: 1}, func(t *testing.T, d *processtest.Deployment) {
		eu, us := d.At("eu"), d.At("us")
		eu.CreateTable("orders")
		eu.AddReplicas("orders", "us")
		us.Put("orders", key("early"), key("deleted"))
		time.Sleep(5 * time.Second)
		for _, node := range d.NodesOf("eu") {
			d.Net.Cut(node, us.Name)
		}
		want := map[string]string{"deleted": " 0", "overwritten": "eu 1", "removed": "eu 0"}
		items := []processtest.Item{key("overwritten"), key("removed"), key("rewritten"), key("loser")}
		for i := range 1100 {
			items, want[fmt.Sprint(i)] = append(items, key(fmt.Sprint(i))), " 1"
		}
		us.Put("orders", items...)
		remove(t, us, "deleted")
		us.Split("orders")
		time.Sleep(20 * time.Second)
		eu.Put("orders", key("loser"), key("local"))
		d.Await("the plan reports the ongoing outage", func() bool { return getOutage(d, "eu", "orders").hasGap("may still arrive") })

		d.Net.HealAll()
		d.Await("the backlog has arrived", func() bool { a := getOutage(d, "eu", "orders"); return len(a.Periods) == 1 && len(a.Gaps) == 0 })
		time.Sleep(15 * time.Second)
		eu.Put("orders", key("overwritten"))
		remove(t, eu, "removed")
		us.Put("orders", key("rewritten"))
		time.Sleep(5 * time.Second)

		p := getOutage(d, "eu", "orders").Periods[0]
		for i, node := range d.NodesOf("eu") {
			got, rewritten := map[string]string{}, 0
			for from := ""; ; {
				page := getOutage(d, node, fmt.Sprintf("orders/writes?source=%s&since=%s&until=%s&from=%s", p.Source, p.Since, p.Until, from))
				if page.refusal != "" || len(page.Gaps) > 0 || len(page.Writes) > 1000 {
					t.Fatalf("%s: %d writes, gaps %q, refusal %q", node, len(page.Writes), page.Gaps, page.refusal)
				}
				for _, w := range page.Writes {
					got[w.Key.PK.S] += fmt.Sprint(w.OverwrittenBy.Region, " ", len(w.Current))
				}
				if i == 0 && from == "" {
					eu.Split("orders")
				}
				if rewritten, from = rewritten+page.Rewritten, page.Next; from == "" {
					break
				}
			}
			if !maps.Equal(got, want) || rewritten != 1 {
				t.Fatalf("%s lists %d writes and %d rewritten items, want %d and 1: %q", node, len(got), rewritten, len(want), got)
			}
		}
	})
}

func TestOutageReportOfMergedWrites(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 4, "us": 1}, Partitions: 1}, func(t *testing.T, d *processtest.Deployment) {
		eu, us := d.At("eu"), d.At("us")
		eu.CreateTable("orders", func(in *dynamodb.CreateTableInput) {
			in.Tags = []types.Tag{
				{Key: aws.String(catalog.ConflictResolutionTag), Value: aws.String(catalog.ResolveByAttribute)},
				{Key: aws.String(catalog.CountersTag), Value: aws.String("n")},
			}
		})
		eu.AddReplicas("orders", "us")
		update := func(n *processtest.Node, pk, expression string) {
			must.Get(n.Client.UpdateItem(t.Context(), &dynamodb.UpdateItemInput{
				TableName: aws.String("orders"), Key: key(pk), UpdateExpression: &expression,
				ExpressionAttributeValues: processtest.Item{":v": &types.AttributeValueMemberN{Value: "1"}},
			}))
		}
		update(us, "merged", "SET a = :v, b = :v ADD n :v")
		update(us, "overwritten", "SET a = :v")
		d.Await("the items arrive", func() bool { return len(eu.Scan("orders")) == 2 })
		update(eu, "merged", "SET b = :v ADD n :v")
		update(eu, "overwritten", "SET a = :v")
		time.Sleep(time.Second)
		for _, node := range d.NodesOf("eu") {
			got := map[string]string{}
			for _, w := range getOutage(d, node, "orders/writes?source=us&since=1h&until=0s").Writes {
				got[w.Key.PK.S] = fmt.Sprint(w.OverwrittenBy.Region, w.Merged)
			}
			if want := map[string]string{"merged": "[a n]", "overwritten": "eu[]"}; !maps.Equal(got, want) {
				t.Errorf("%s lists %q, want %q", node, got, want)
			}
		}
	})
}

func TestOutageReportOfPeriodsAndGaps(t *testing.T) {
	options := processtest.Options{Regions: map[string]int{"ap": 1, "eu": 1, "us": 1}, Partitions: 1, Configure: func(c *process.Config) {
		c.Tuning.Replication = func(c *replication.Config) { c.TurnEvery = 2 * time.Second }
	}}
	processtest.Run(t, options, func(t *testing.T, d *processtest.Deployment) {
		eu, us := d.At("eu"), d.At("us")
		eu.CreateTable("regional")
		eu.CreateTable("orders")
		eu.AddReplicas("orders", "ap", "us")
		const scan = "orders/writes?source=us&since=1h&until=0s"
		for path, want := range map[string]string{
			"absent": "not found", "regional": "not replicated", "orders": "no outage", "orders/writes": "required",
			"orders?source=eu": "another region", "orders?source=su": "another region", "orders?since=noon": "neither",
			"orders?since=1h&until=2h": "after its end", scan + "&from=AAAA": "not a position",
		} {
			if got := getOutage(d, "eu", path).refusal; !strings.HasPrefix(got, "400") || !strings.Contains(got, want) {
				t.Errorf("%s: got %q, want %q", path, got, want)
			}
		}
		if a := getOutage(d, "eu", "orders?since=25h"); len(a.Periods) != 2 || len(a.Gaps) != 1 || !a.hasGap("expired") {
			t.Errorf("beyond the retention: %+v", a)
		}
		for _, cut := range [][]string{{"ap", "us"}, {"us"}} {
			for _, region := range cut {
				d.Net.Cut(eu.Name, d.At(region).Name)
			}
			time.Sleep(30 * time.Second)
			d.Net.HealAll()
			time.Sleep(30 * time.Second)
			if a := getOutage(d, "eu", "orders"); len(a.Periods) != len(cut) || a.Periods[0].Source != cut[0] || len(a.Gaps) > 0 {
				t.Errorf("after an outage of %v: %+v", cut, a)
			}
		}

		us.Put("orders", key("deleted"))
		d.Await("the item arrives", func() bool { return len(getOutage(d, "eu", scan).Writes) == 1 })
		remove(t, us, "deleted")
		d.Await("the tombstone is collected", func() bool { return len(getOutage(d, "eu", scan).Writes) == 0 })
		if a := getOutage(d, "eu", scan); !a.hasGap("tombstone") {
			t.Errorf("after tombstone collection: %+v", a)
		}
		must.Get(us.Client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: aws.String("orders")}))
		d.Await("the plan reports the removed replica", func() bool { return getOutage(d, "eu", "orders?since=1h").hasGap("us no longer") })
	})
}
