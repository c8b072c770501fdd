package integration

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/command"
)

const denied, inherited = "AccessDeniedException", "this replica has inherited"

// tagUsers have these statements. "key" is the administrator.
var tagUsers = map[string]string{
	"key":      `{"Effect": "Allow", "Action": "*", "Resource": "*"}`,
	"denied":   `{"Effect": "Allow", "Action": "*", "Resource": "*"}, ` + statement("Deny", "StringEquals", "frozen", "true"),
	"unfrozen": statement("Allow", "StringNotEquals", "frozen", "true"),
	"shop":     statement("Allow", "StringEquals", "team", "shop"),
}

func statement(effect, operator, key, value string) string {
	return fmt.Sprintf(`{"Effect": %q, "Action": "*", "Resource": "*", "Condition": {%q: {"aws:ResourceTag/%s": %q}}}`, effect, operator, key, value)
}

type tagsRig struct {
	*processtest.Deployment
	t *testing.T
}

// runInheritedTags creates the table orders in eu. It has frozen=true and team=shop, and its stream has frozen=true.
func runInheritedTags(t *testing.T, test func(w tagsRig), configure ...func(*process.Config)) {
	var entries []string
	for name, statements := range tagUsers {
		entries = append(entries, fmt.Sprintf(`%q: {"AccessKeys": [{"AccessKeyId": %[1]q, "SecretAccessKey": "secret"}], "Policies": [{"Statement": [%s]}]}`, name, statements))
	}
	file := filepath.Join(t.TempDir(), "credentials.json")
	must.Succeed(t, os.WriteFile(file, []byte(`{"Users": {`+strings.Join(entries, ",")+`}}`), 0o600))
	o := processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}, Configure: func(c *process.Config) {
		c.Credentials = file
		for _, change := range configure {
			change(c)
		}
	}}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		w := tagsRig{d, t}
		w.At("eu").CreateTable("orders", func(in *dynamodb.CreateTableInput) {
			in.StreamSpecification = &types.StreamSpecification{StreamEnabled: new(true), StreamViewType: types.StreamViewTypeNewAndOldImages}
			in.Tags = []types.Tag{
				{Key: new("frozen"), Value: new("true")}, {Key: new("team"), Value: new("shop")}, {Key: new("roundtable:throttling"), Value: new("off")},
			}
		})
		w.tag("eu", w.stream("eu"), "frozen", "true")
		test(w)
	})
}

func ordersARN(region string) string {
	return "arn:aws:dynamodb:" + region + ":000000000000:table/orders"
}

func (w tagsRig) stream(region string) string {
	return ordersARN(region) + "/stream/" + w.At(region).Record("orders").LatestStream().Label()
}

func (w tagsRig) tag(region, arn, key, value string) {
	must.Get(w.At(region).Client.TagResource(w.t.Context(), &dynamodb.TagResourceInput{ResourceArn: &arn, Tags: []types.Tag{{Key: &key, Value: &value}}}))
}

func (w tagsRig) untag(region, user, arn string, keys ...string) error {
	_, err := w.At(region).ClientAs(user, "secret").UntagResource(w.t.Context(), &dynamodb.UntagResourceInput{ResourceArn: &arn, TagKeys: keys})
	return err
}

func (w tagsRig) put(region, user string) error {
	_, err := w.At(region).ClientAs(user, "secret").PutItem(w.t.Context(), &dynamodb.PutItemInput{TableName: new("orders"), Item: processtest.Item{"pk": processtest.S(user)}})
	return err
}

func (w tagsRig) describeStream(region, user, arn string) error {
	o := w.At(region).ClientAs(user, "secret").Options()
	c := dynamodbstreams.New(dynamodbstreams.Options{Region: o.Region, BaseEndpoint: o.BaseEndpoint, Credentials: o.Credentials, HTTPClient: o.HTTPClient, RetryMaxAttempts: 1})
	_, err := c.DescribeStream(w.t.Context(), &dynamodbstreams.DescribeStreamInput{StreamArn: &arn})
	return err
}

// expect checks that an error contains a text, or that there is none if the text is empty.
func (w tagsRig) expect(err error, text string) {
	w.t.Helper()
	if (err == nil) != (text == "") || !strings.Contains(fmt.Sprint(err), text) {
		w.t.Errorf("got %v, want %q", err, text)
	}
}

func (w tagsRig) expectInherited(region, want string) {
	w.t.Helper()
	req := must.Get(http.NewRequestWithContext(w.t.Context(), http.MethodGet, w.At(region).OperationsURL+"/policies/orders/inherited-tags", nil))
	req.Host = "localhost"
	res := must.Get(w.HTTP.Do(req))
	defer res.Body.Close()
	var list struct {
		Tags []struct{ Resource, Key, Value string }
	}
	must.Succeed(w.t, json.NewDecoder(res.Body).Decode(&list))
	var got []string
	for _, tag := range list.Tags {
		got = append(got, map[string]string{ordersARN(region): "table", w.stream(region): "stream"}[tag.Resource]+":"+tag.Key+"="+tag.Value)
	}
	if res.StatusCode != http.StatusOK || strings.Join(got, " ") != want {
		w.t.Errorf("%s has inherited %q (%s), want %q", region, got, res.Status, want)
	}
}

const everything = "table:frozen=true table:team=shop stream:frozen=true"

func (w tagsRig) expectProtected(region string) {
	w.t.Helper()
	w.expectInherited(region, everything)
	for _, arn := range []string{ordersARN(region), w.stream(region)} {
		if out := must.Get(w.At(region).Client.ListTagsOfResource(w.t.Context(), &dynamodb.ListTagsOfResourceInput{ResourceArn: &arn})); len(out.Tags) > 0 {
			w.t.Errorf("%s lists %d tags", arn, len(out.Tags))
		}
		w.expect(w.untag(region, "denied", arn, "frozen"), inherited)
	}
	w.expect(w.put(region, "denied"), inherited)
	w.expect(w.put(region, "unfrozen"), inherited)
	w.expect(w.put(region, "shop"), denied)
	w.expect(w.put(region, "key"), "")
	w.expect(w.describeStream(region, "denied", w.stream(region)), inherited)
}

func (w tagsRig) liftProtection(region string) {
	w.t.Helper()
	w.tag(region, ordersARN(region), "team", "shop")
	w.expect(w.put(region, "shop"), "")
	w.expect(w.put(region, "denied"), inherited)
	// The retention is a shared setting of a strong table, so this change goes through two catalogs.
	w.tag(region, ordersARN(region), "roundtable:stream-retention", "2d")
	w.expect(w.untag(region, "key", ordersARN(region), "frozen", "roundtable:stream-retention"), "")
	w.expect(w.put(region, "denied"), "")
	w.expect(w.put(region, "unfrozen"), "")
	w.expectInherited(region, "stream:frozen=true")
	w.tag(region, w.stream(region), "frozen", "false")
	w.expect(w.describeStream(region, "denied", w.stream(region)), "")
	time.Sleep(time.Minute) // nothing brings them back
	w.expectInherited(region, "")
}

func TestNewReplicasInheritTags(t *testing.T) {
	for name, replicate := range map[string]func(w tagsRig){
		"global": func(w tagsRig) { w.At("eu").AddReplicas("orders", "us"); w.At("us").AddReplicas("orders", "ap") },
		"strong": func(w tagsRig) { w.At("eu").MakeStrong("orders", "us", "ap") },
	} {
		t.Run(name, func(t *testing.T) {
			runInheritedTags(t, func(w tagsRig) {
				replicate(w)
				w.expectProtected("us")
				w.liftProtection("us")
				w.expectProtected("ap")
				w.expectInherited("eu", "")
				w.expect(w.put("eu", "denied"), denied)
				w.expect(w.describeStream("eu", "denied", w.stream("eu")), denied)
			})
		})
	}
}

// The record from which a replica is created may come from any region.
func TestReplicaInheritsFromTheInvitingRegion(t *testing.T) {
	runInheritedTags(t, func(w tagsRig) {
		w.At("eu").AddReplicas("orders", "us")
		w.liftProtection("us")
		must.Get(w.At("eu").Client.UpdateTable(w.t.Context(), &dynamodb.UpdateTableInput{
			TableName: new("orders"), ReplicaUpdates: []types.ReplicationGroupUpdate{{Create: &types.CreateReplicationGroupMemberAction{RegionName: new("ap")}}},
		}))
		w.Await("the replica", func() bool { return w.At("ap").Record("orders") != nil })
		w.expect(w.put("ap", "denied"), inherited)
		w.At("ap").AwaitActive("orders")
		w.expectProtected("ap")
	})
}

// Below cluster version 13, a region does not publish its own tags.
func TestReplicaOfALostRegionInheritsTags(t *testing.T) {
	runInheritedTags(t, func(w tagsRig) {
		w.At("eu").AddReplicas("orders", "us")
		w.Stop("eu-1")
		w.Wipe("eu-1")
		w.Start("eu-1")
		w.At("eu").AwaitActive("orders")
		w.expectProtected("eu")
	}, func(c *process.Config) { c.Node.Level = command.V12 })
}

func TestStreamKeepsItsTagsAfterItsTableIsDeleted(t *testing.T) {
	runInheritedTags(t, func(w tagsRig) {
		eu, arn := w.At("eu"), w.stream("eu")
		must.Get(eu.Client.DeleteTable(w.t.Context(), &dynamodb.DeleteTableInput{TableName: new("orders")}))
		w.Await("the deletion", func() bool { return eu.Record("orders") == nil })
		w.expect(w.describeStream("eu", "denied", arn), denied)
		eu.CreateTable("orders")
		w.expect(w.describeStream("eu", "denied", arn), denied)
		w.expect(w.describeStream("eu", "key", arn), "")
	})
}
