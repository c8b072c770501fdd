package integration

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
)

func guestUser(name, statement string) string {
	return `"` + name + `": {"AccessKeys": [{"AccessKeyId": "` + name + `", "SecretAccessKey": "secret"}],
		"Policies": [{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "*", ` + statement + `}]}]}`
}

func TestGuestsNeedAccessInBothRegions(t *testing.T) {
	t.Parallel()
	const eu, us = "arn:aws:dynamodb:eu:000000000000:table/orders", "arn:aws:dynamodb:us:000000000000:table/orders"
	dir := t.TempDir()
	users := filepath.Join(dir, "users")
	must.Succeed(t, os.WriteFile(users, []byte(`{"Users": {`+
		guestUser("key", `"Resource": "*"`)+","+guestUser("both", `"Resource": ["`+eu+`", "`+us+`"],
			"Condition": {"ForAllValues:StringEquals": {"dynamodb:LeadingKeys": ["a", "probe"]}}`)+","+
		guestUser("eu-only", `"Resource": "`+eu+`"`)+","+guestUser("us-only", `"Resource": "`+us+`"`)+","+
		guestUser("denied-in-eu", `"Resource": "*"`)+","+guestUser("denied-in-us", `"Resource": "*"`)+","+
		guestUser("by-tag", `"Resource": "*", "Condition": {"StringEquals": {"aws:ResourceTag/team": "blue"}}`)+`}}`), 0o600))
	configure := func(c *process.Config) { c.Credentials, c.AuditLog = users, filepath.Join(dir, c.Node.Region) }
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Routing: true, Configure: configure}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us")
		for region, arn := range map[string]string{"eu": eu, "us": us} {
			_, err := d.At(region).Client.PutResourcePolicy(t.Context(), &dynamodb.PutResourcePolicyInput{ResourceArn: &arn, Policy: new(`{"Version": "2012-10-17",
				"Statement": [{"Effect": "Deny", "Action": "dynamodb:*", "Resource": "` + arn + `",
					"Principal": {"AWS": "arn:aws:iam::000000000000:user/denied-in-` + region + `"}}]}`)})
			must.Succeed(t, err)
		}
		_, err := d.At("us").Client.TagResource(t.Context(), &dynamodb.TagResourceInput{ResourceArn: new(us), Tags: []types.Tag{{Key: new("team"), Value: new("blue")}}})
		must.Succeed(t, err)
		time.Sleep(5 * time.Second)

		// The ordinary port takes no other region's signature, and neither does a successor that has not taken over.
		misdirected := dynamodb.New(d.At("us").Client.Options(), func(o *dynamodb.Options) { o.Region = "eu" })
		_, err = read(t.Context(), misdirected, "orders", "a")
		failsWith(t, err, "Credential should be scoped to a valid region. This port serves only region us")
		servedBy(t, viaAs(d, "us", "eu", "eu-only"), "orders", "eu")

		d.Stop("eu")
		call(t, d, "us", "POST /regions/eu/takeover", 200)
		_, err = read(t.Context(), misdirected, "orders", "a")
		failsWith(t, err, "InvalidSignatureException")
		servedBy(t, viaAs(d, "us", "eu", "both"), "orders", "us")
		servedBy(t, viaAs(d, "us", "eu", "both"), eu, "us")
		_, err = read(t.Context(), viaAs(d, "us", "eu", "both"), us, "a")
		failsWith(t, err, "Invalid AWS region")
		for user, resource := range map[string]string{"eu-only": us, "us-only": eu, "denied-in-eu": eu, "denied-in-us": us, "by-tag": eu} {
			_, err = read(t.Context(), viaAs(d, "us", "eu", user), "orders", "a")
			failsWith(t, err, "user/"+user+" is not authorized to perform: dynamodb:GetItem on resource: "+resource)
		}
		_, err = read(t.Context(), viaAs(d, "us", "eu", "unknown"), "orders", "a")
		failsWith(t, err, "UnrecognizedClientException")
		servedBy(t, viaAs(d, "us", "us", "by-tag"), "orders", "us")
		time.Sleep(5 * time.Second)
		contains(t, string(must.Get(os.ReadFile(filepath.Join(dir, "us")))), `"region":"us","node":"us-1","signedRegion":"eu"`)
	})
}

// withGuestUsers makes the nodes check credentials, and allows the default key everything.
func withGuestUsers(t *testing.T) func(*process.Config) {
	users := filepath.Join(t.TempDir(), "users")
	must.Succeed(t, os.WriteFile(users, []byte(`{"Users": {`+guestUser("key", `"Resource": "*"`)+`}}`), 0o600))
	return func(c *process.Config) { c.Credentials = users }
}
