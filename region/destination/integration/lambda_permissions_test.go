package integration

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	sdk "github.com/aws/aws-sdk-go-v2/service/lambda"

	"github.com/roundtabledb/roundtable/e2e/must"
)

const denied = "403 AccessDeniedException"

func TestMappingPermissions(t *testing.T) {
	everything, mappings := allow("*", "*"), allow("lambda:*", "*")
	users := map[string][]string{
		"nolambda": {allow("dynamodb:*", "*")},
		"nostream": {mappings},
		"noinvoke": {everything, deny("lambda:InvokeFunction", functionPrefix+"notify")},
		"somekeys": {mappings, allow("dynamodb:*", "*", `{"ForAllValues:StringEquals":{"dynamodb:LeadingKeys":"mine"}}`)},
		"denykeys": {everything, deny("dynamodb:*", "*", `{"ForAnyValue:StringEquals":{"dynamodb:LeadingKeys":"secret"}}`)},
		"noimages": {mappings, allow("dynamodb:*", "*", `{"StringEqualsIfExists":{"dynamodb:Select":"SPECIFIC_ATTRIBUTES"}}`)},
		"tagger":   {everything, deny("lambda:UpdateEventSourceMapping", "*")},
		"blocked":  {everything},
		"operator": {allow("roundtable:*", "*")},
		"notifier": {
			allow("lambda:*EventSourceMapping", "*", `{"ArnEquals":{"lambda:FunctionArn":"`+functionPrefix+`notify"}}`),
			allow("lambda:InvokeFunction", "*"), allow("dynamodb:*", "arn:aws:dynamodb:*:*:table/orders/stream/*"),
			allow("s3:PutObject", "arn:aws:s3:::failed/mine/*"),
		},
	}
	runLambdaAPI(t, users, func(t *testing.T, r *lambdaRig) {
		orders, keys := r.stream("orders", "NEW_IMAGE"), r.stream("keys", "KEYS_ONLY")
		_, err := r.node.Client.PutResourcePolicy(t.Context(), &dynamodb.PutResourcePolicyInput{ResourceArn: &keys, Policy: aws.String(`{"Version":"2012-10-17","Statement":[
			{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::000000000000:user/nostream"},"Action":"dynamodb:*","Resource":"` + keys + `"},
			{"Effect":"Deny","Principal":{"AWS":"arn:aws:iam::000000000000:user/blocked"},"Action":"dynamodb:GetRecords","Resource":"` + keys + `"}]}`)})
		must.Succeed(t, err)
		for _, test := range []struct{ user, stream, function, denial string }{
			{"nolambda", orders, "notify", "lambda:CreateEventSourceMapping"},
			{"nostream", orders, "notify", "dynamodb:GetRecords"},
			{"nostream", keys, "notify", ""},
			{"noinvoke", orders, "000000000000:function:notify", "lambda:InvokeFunction"},
			{"somekeys", orders, "notify", "dynamodb:GetRecords"},
			{"denykeys", orders, "notify", "explicit deny"},
			{"noimages", orders, "notify", "dynamodb:GetRecords"},
			{"noimages", keys, "index", ""},
			{"blocked", keys, "other", "resource-based policy"},
			{"notifier", orders, "index", "lambda:CreateEventSourceMapping"},
			{"notifier", keys, "notify", "dynamodb:GetRecords"},
		} {
			if _, err := r.create(test.user, test.stream, test.function); test.denial != "" {
				refused(t, err, denied, test.denial)
			} else if err != nil {
				t.Errorf("%s: %v", test.user, err)
			}
		}
		testExistingMapping(t, r, orders)
		testOperators(t, r)
	})
}

func testExistingMapping(t *testing.T, r *lambdaRig, orders string) {
	ctx := t.Context()
	_, err := r.create("notifier", orders, "notify", func(in *createInput) { in.Tags = map[string]string{"a": "b"} })
	refused(t, err, denied, "lambda:TagResource")
	_, err = r.create("notifier", orders, "notify", func(in *createInput) { in.DestinationConfig = onFailure("arn:aws:s3:::failed") })
	refused(t, err, denied, "s3:PutObject")
	_, err = r.create("notifier", orders, "notify", func(in *createInput) { in.DestinationConfig = onFailure("arn:aws:s3:::failed/mine/../other") })
	refused(t, err, invalidValue, "on-failure destination")
	m, err := r.create("notifier", orders, "notify", func(in *createInput) { in.DestinationConfig = onFailure("arn:aws:s3:::failed/mine") })
	must.Succeed(t, err)
	foreign, err := r.create("admin", orders, "index")
	must.Succeed(t, err)

	type update = sdk.UpdateEventSourceMappingInput
	for _, test := range []struct {
		user, denial string
		in           update
	}{
		{"notifier", "lambda:UpdateEventSourceMapping", update{UUID: m.UUID, FunctionName: aws.String("other")}},
		{"notifier", "lambda:UpdateEventSourceMapping", update{UUID: foreign.UUID, FunctionName: aws.String("notify")}},
		{"notifier", "s3:PutObject", update{UUID: m.UUID, DestinationConfig: onFailure("arn:aws:s3:::failed/mine2")}},
		{"nostream", "dynamodb:GetRecords", update{UUID: m.UUID, FunctionName: aws.String("other")}},
		{"noinvoke", "lambda:InvokeFunction", update{UUID: m.UUID, BatchSize: aws.Int32(1)}},
	} {
		_, err := r.as(test.user).UpdateEventSourceMapping(ctx, &test.in)
		refused(t, err, denied, test.denial)
	}
	updated, err := r.as("notifier").UpdateEventSourceMapping(ctx, &update{UUID: m.UUID, ParallelizationFactor: aws.Int32(2)})
	if must.Succeed(t, err); *updated.FunctionArn != *m.FunctionArn || *updated.BatchSize != 100 || *updated.DestinationConfig.OnFailure.Destination != "arn:aws:s3:::failed/mine" {
		t.Errorf("a denied update took effect: %+v", updated)
	}

	tag := func(user, key, value string) error {
		return errOf(r.as(user).TagResource(ctx, &sdk.TagResourceInput{Resource: m.EventSourceMappingArn, Tags: map[string]string{key: value}}))
	}
	const local = "roundtable:local-writes-only"
	must.Succeed(t, tag("tagger", "team", "a"))
	refused(t, tag("tagger", local, "true"), denied, "lambda:UpdateEventSourceMapping")
	refused(t, tag("admin", local, "yes"), invalidValue, "true or false")
	must.Succeed(t, tag("admin", local, "true"))
	_, err = r.as("tagger").UntagResource(ctx, &sdk.UntagResourceInput{Resource: m.EventSourceMappingArn, TagKeys: []string{local}})
	refused(t, err, denied, "lambda:UpdateEventSourceMapping")

	c := r.as("notifier")
	for action, err := range map[string]error{
		"GetEventSourceMapping":    errOf(c.GetEventSourceMapping(ctx, &sdk.GetEventSourceMappingInput{UUID: foreign.UUID})),
		"DeleteEventSourceMapping": errOf(c.DeleteEventSourceMapping(ctx, &sdk.DeleteEventSourceMappingInput{UUID: foreign.UUID})),
		"ListEventSourceMappings":  errOf(c.ListEventSourceMappings(ctx, nil)),
		"ListTags":                 errOf(c.ListTags(ctx, &sdk.ListTagsInput{Resource: m.EventSourceMappingArn})),
		"TagResource":              errOf(c.TagResource(ctx, &sdk.TagResourceInput{Resource: m.EventSourceMappingArn, Tags: map[string]string{"a": "b"}})),
		"UntagResource":            errOf(c.UntagResource(ctx, &sdk.UntagResourceInput{Resource: m.EventSourceMappingArn, TagKeys: []string{"a"}})),
	} {
		refused(t, err, denied, "lambda:"+action)
	}
	r.remove("notifier", m.UUID)
	_, err = r.as("nolambda").GetEventSourceMapping(ctx, &sdk.GetEventSourceMappingInput{UUID: m.UUID})
	refused(t, err, denied, "lambda:GetEventSourceMapping")
}

func TestMappingPermissionsByTags(t *testing.T) {
	users := map[string][]string{"shop": {
		allow("dynamodb:*", "*"), allow("lambda:InvokeFunction", "*"), allow("roundtable:*", "*"),
		allow("lambda:*", "*", `{"StringEquals":{"aws:ResourceTag/team":"shop"}}`),
		allow("lambda:*", "*", `{"StringEquals":{"aws:RequestTag/team":"shop"},"Null":{"aws:ResourceTag/team":true}}`),
		deny("*:TagResource", "*", `{"ForAnyValue:StringLike":{"aws:TagKeys":"roundtable:*"}}`),
		deny("*:UntagResource", "*", `{"ForAnyValue:StringLike":{"aws:TagKeys":"roundtable:*"}}`),
	}, "untagging": {allow("*", "*"), deny("lambda:TagResource", "*"), deny("lambda:UntagResource", "*")}}
	runLambdaAPI(t, users, func(t *testing.T, r *lambdaRig) {
		const local = "roundtable:local-writes-only"
		ctx, c, orders := t.Context(), r.as("shop"), r.stream("orders", "NEW_IMAGE")
		team := func(name string) func(*createInput) {
			return func(in *createInput) { in.Tags = map[string]string{"team": name} }
		}
		refused(t, errOf(r.create("shop", orders, "notify", team("staff"))), denied, "lambda:CreateEventSourceMapping")
		own, err := r.create("shop", orders, "notify", team("shop"))
		must.Succeed(t, err)
		foreign, err := r.create("admin", orders, "index", team("staff"))
		must.Succeed(t, err)
		must.Succeed(t, errOf(c.UpdateEventSourceMapping(ctx, &sdk.UpdateEventSourceMappingInput{UUID: own.UUID, FunctionName: aws.String("other")})))
		refused(t, errOf(c.GetEventSourceMapping(ctx, &sdk.GetEventSourceMappingInput{UUID: foreign.UUID})), denied, "lambda:GetEventSourceMapping")

		arn := own.EventSourceMappingArn
		must.Succeed(t, errOf(c.TagResource(ctx, &sdk.TagResourceInput{Resource: arn, Tags: map[string]string{"a": "b"}})))
		refused(t, errOf(c.TagResource(ctx, &sdk.TagResourceInput{Resource: arn, Tags: map[string]string{local: "true"}})), denied, "explicit deny")
		refused(t, errOf(c.UntagResource(ctx, &sdk.UntagResourceInput{Resource: arn, TagKeys: []string{local}})), denied, "explicit deny")
		setLocal := func(user string, uuid *string, only bool) {
			t.Helper()
			if got := r.send(user, "roundtable", "POST", "/triggers/"+*uuid+"/update", fmt.Sprintf(`{"LocalWritesOnly":%t}`, only)); !strings.HasPrefix(got, "200") {
				t.Errorf("%s sets LocalWritesOnly to %t: %s", user, only, got)
			}
		}
		// A Deny without a condition on tags does not count, and neither does a request that changes nothing.
		setLocal("untagging", foreign.UUID, true)
		setLocal("untagging", foreign.UUID, false)
		setLocal("shop", foreign.UUID, false)
		setLocal("untagging", foreign.UUID, true)
		setLocal("shop", foreign.UUID, true)
		for _, test := range []struct{ service, method, path, body, action string }{
			{"roundtable", "POST", "/triggers", `{"Table":"orders","FunctionName":"notify","StartingPosition":"LATEST","LocalWritesOnly":true}`, "lambda:TagResource"},
			{"roundtable", "POST", "/triggers/" + *foreign.UUID + "/update", `{"LocalWritesOnly":false}`, "lambda:UntagResource"},
			{"lambda", "PUT", "/2015-03-31/event-source-mappings/" + *own.UUID, `{"LocalWritesOnly":true}`, "lambda:TagResource"},
		} {
			if got := r.send("shop", test.service, test.method, test.path, test.body); !strings.HasPrefix(got, "403") || !strings.Contains(got, test.action) {
				t.Errorf("%s %s: got %s, want a denial of %s", test.method, test.path, got, test.action)
			}
		}
		r.remove("shop", own.UUID)
	})
}

func errOf[T any](_ T, err error) error { return err }

// send signs a request for a service, and returns the status and the body of the response.
func (r *lambdaRig) send(user, service, method, path, body string) string {
	request, err := http.NewRequestWithContext(r.t.Context(), method, r.node.URL+path, strings.NewReader(body))
	must.Succeed(r.t, err)
	key := aws.Credentials{AccessKeyID: user, SecretAccessKey: "secret"}
	must.Succeed(r.t, v4.NewSigner().SignHTTP(r.t.Context(), key, request, fmt.Sprintf("%x", sha256.Sum256([]byte(body))), service, "eu", time.Now()))
	response, err := r.HTTP.Do(request)
	must.Succeed(r.t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must.Succeed(r.t, err)
	return fmt.Sprint(response.StatusCode, " ", string(text))
}

// testOperators checks the routes of the operations port, and the requests that no SDK sends.
func testOperators(t *testing.T, r *lambdaRig) {
	r.node.CreateTable("plain")
	const mappings, create = "/2015-03-31/event-source-mappings/", `{"Table":"orders","FunctionName":"notify","StartingPosition":"LATEST"}`
	for _, test := range []struct{ user, service, method, path, body, status, text string }{
		{"notifier", "roundtable", "POST", "/triggers", create, "403", "roundtable:CreateTrigger"},
		{"operator", "roundtable", "POST", "/triggers", create, "403", "dynamodb:GetRecords"},
		{"admin", "roundtable", "POST", "/triggers", strings.Replace(create, "orders", "plain", 1), "400", "has no stream"},
		{"admin", "roundtable", "POST", "/triggers", strings.Replace(create, "orders", "none", 1), "400", "does not exist"},
		{"admin", "roundtable", "POST", "/triggers", "{", "400", "not a JSON object"},
		{"admin", "roundtable", "POST", "/triggers", create, "200", `"Table":"orders"`},
		{"operator", "roundtable", "GET", "/triggers", "", "200", `"Table":"keys"`},
		{"operator", "roundtable", "GET", "/triggers/none", "", "400", ""},

		{"admin", "lambda", "GET", mappings, "", "200", "EventSourceMappings"},
		{"admin", "dynamodb", "GET", mappings, "", "403", "correct service: 'lambda'"},
		{"admin", "lambda", "GET", mappings + "?Marker=a&Marker=b", "", "400", "more than once"},
		{"admin", "lambda", "GET", mappings + "?MaxItems=x", "", "400", "must be an integer"},
		{"admin", "lambda", "POST", mappings, "null", "400", "not a JSON object"},
		{"admin", "lambda", "POST", mappings, `{"BatchSize":"x"}`, "400", `"Type":"User"`},
		{"admin", "lambda", "POST", mappings, "", "400", "FunctionName is required"},
		{"admin", "lambda", "PATCH", mappings + "x", "{}", "404", "does not support"},
		{"admin", "lambda", "POST", "/?X-Amz-Target=Lambda.ListEventSourceMappings", "{}", "404", "UnknownOperation"},
	} {
		if got := r.send(test.user, test.service, test.method, test.path, test.body); !strings.HasPrefix(got, test.status) || !strings.Contains(got, test.text) {
			t.Errorf("%s %s as %s: got %s, want %s with %q", test.method, test.path, test.user, got, test.status, test.text)
		}
	}
}
