package released

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// recordedCall is a service, an operation in snake case, its request, and fields that its response must have.
type recordedCall [4]json.RawMessage

// recordedKey is an access key ID, its secret and maybe a session token. A revoked key has no ARN.
type recordedKey struct {
	ARN string
	Key []string
}

type recordedIdentities struct {
	Answers [][3]json.RawMessage
	Role    string
	Keys    map[string]recordedKey `json:"test_keys"`
}

func text(quoted json.RawMessage) string { return strings.Trim(string(quoted), `"`) }

// caller sends recorded requests to a node, signed with a key and the node's time.
type caller struct {
	ctx   context.Context
	node  *local.Node
	key   []string
	ahead time.Duration
}

func (d *installed) caller(n *local.Node, key []string) caller {
	return caller{d.ctx, n, key, d.ahead}
}

func (c caller) Retrieve(ctx context.Context) (aws.Credentials, error) {
	return credentials.NewStaticCredentialsProvider(c.key[0], c.key[1], strings.Join(c.key[2:], "")).Retrieve(ctx)
}

func (c caller) SignHTTP(ctx context.Context, key aws.Credentials, r *http.Request, hash, service, region string, _ time.Time, o ...func(*v4.SignerOptions)) error {
	return v4.NewSigner().SignHTTP(ctx, key, r, hash, service, region, time.Now().Add(c.ahead), o...)
}

func (c caller) dynamodb() *dynamodb.Client {
	return sdk.NodeClient(c.node, sdk.Once, func(o *dynamodb.Options) { o.Credentials, o.HTTPSignerV4 = c, c })
}

func (c caller) iam() *iam.Client {
	return iam.New(iam.Options{Region: c.node.Region, BaseEndpoint: new(c.node.Endpoint()), Credentials: c, HTTPSignerV4: c, RetryMaxAttempts: 1})
}

func (c caller) sts() *sts.Client {
	return sts.New(sts.Options{Region: c.node.Region, BaseEndpoint: new(c.node.Endpoint()), Credentials: c, HTTPSignerV4: c, RetryMaxAttempts: 1})
}

// call returns the response as JSON.
func (c caller) call(service, operation string, request []byte) (json.RawMessage, error) {
	name := ""
	for word := range strings.SplitSeq(operation, "_") {
		name += strings.ToUpper(word[:1]) + word[1:]
	}
	switch service {
	case "iam":
		return c.callIAM(name, request)
	case "lambda":
		var in struct{ UUID string }
		if err := json.Unmarshal(request, &in); err != nil {
			return nil, err
		}
		return c.send("lambda", http.MethodGet, "/2015-03-31/event-source-mappings/"+in.UUID, "", nil)
	case "dynamodbstreams":
		return c.send("dynamodb", http.MethodPost, "/", "DynamoDBStreams_20120810."+name, request)
	}
	return c.send("dynamodb", http.MethodPost, "/", "DynamoDB_20120810."+name, request)
}

func (c caller) send(service, method, path, target string, body []byte) (json.RawMessage, error) {
	r, err := http.NewRequestWithContext(c.ctx, method, c.node.Endpoint()+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if target != "" {
		r.Header = http.Header{"X-Amz-Target": {target}, "Content-Type": {"application/x-amz-json-1.0"}}
	}
	key, err := c.Retrieve(c.ctx)
	if err == nil {
		err = c.SignHTTP(c.ctx, key, r, fmt.Sprintf("%x", sha256.Sum256(body)), service, c.node.Region, time.Time{})
	}
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if body, err = io.ReadAll(response.Body); err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, body)
	}
	return body, err
}

func (c caller) callIAM(operation string, request []byte) (json.RawMessage, error) {
	client := c.iam()
	return map[string]func(context.Context, []byte) ([]byte, error){
		"GetUser": withJSON(client.GetUser), "GetUserPolicy": withJSON(client.GetUserPolicy), "ListAccessKeys": withJSON(client.ListAccessKeys),
		"GetRole": withJSON(client.GetRole), "GetPolicyVersion": withJSON(client.GetPolicyVersion), "ListPolicyVersions": withJSON(client.ListPolicyVersions),
		"ListAttachedUserPolicies": withJSON(client.ListAttachedUserPolicies), "ListAttachedRolePolicies": withJSON(client.ListAttachedRolePolicies),
	}[operation](c.ctx, request)
}

func withJSON[In, Out any](operation func(context.Context, *In, ...func(*iam.Options)) (*Out, error)) func(context.Context, []byte) ([]byte, error) {
	return func(ctx context.Context, request []byte) ([]byte, error) {
		in := new(In)
		if err := json.Unmarshal(request, in); err != nil {
			return nil, err
		}
		out, err := operation(ctx, in)
		if err != nil {
			return nil, err
		}
		return json.Marshal(out)
	}
}

func (c caller) check(call recordedCall) error {
	got, err := c.call(text(call[0]), text(call[1]), call[2])
	if err != nil {
		return err
	}
	return checkFields(call[3], got)
}

func checkFields(want, got json.RawMessage) error {
	var fields, all any
	if json.Unmarshal(want, &fields) != nil || json.Unmarshal(got, &all) != nil || !hasFields(all, fields) {
		return fmt.Errorf("got %s, want %s", got, want)
	}
	return nil
}

// hasFields compares decoded JSON. Objects may have further fields, and lists another order.
func hasFields(got, want any) bool {
	switch want := want.(type) {
	case map[string]any:
		if encoded, ok := got.(string); ok { // IAM's form of a policy
			document, err := url.PathUnescape(encoded)
			return err == nil && json.Unmarshal([]byte(document), &got) == nil && hasFields(got, want)
		}
		object, ok := got.(map[string]any)
		for name, value := range want {
			ok = ok && hasFields(object[name], value)
		}
		return ok
	case []any:
		list, _ := got.([]any)
		return len(list) == len(want) && !slices.ContainsFunc(want, func(w any) bool {
			return !slices.ContainsFunc(list, func(g any) bool { return hasFields(g, w) })
		})
	}
	return got == want
}

// checkIdentity expects the key to be refused if arn is empty.
func (c caller) checkIdentity(arn string) error {
	out, err := c.sts().GetCallerIdentity(c.ctx, &sts.GetCallerIdentityInput{})
	switch {
	case err == nil:
		return compare("the caller", arn, *out.Arn)
	case arn == "" && sdk.Code(err) == "InvalidClientTokenId":
		return nil
	}
	return err
}

// assume returns the key of a new session.
func (c caller) assume(role string) ([]string, error) {
	out, err := c.sts().AssumeRole(c.ctx, &sts.AssumeRoleInput{RoleArn: &role, RoleSessionName: new("test")})
	if err != nil {
		return nil, err
	}
	return []string{*out.Credentials.AccessKeyId, *out.Credentials.SecretAccessKey, *out.Credentials.SessionToken}, nil
}

func (c caller) scan(table string) (items, error) {
	return scanAll(c.ctx, c.dynamodb(), &dynamodb.ScanInput{TableName: &table, ConsistentRead: new(true)})
}

func (c caller) transact(request []byte) error {
	_, err := c.call("dynamodb", "TransactWriteItems", request)
	return err
}

// checkStream compares a stream of one shard with pairs of an event name and the new image, or the old one of a removal.
func (c caller) checkStream(arn string, want []any) error {
	var response struct {
		StreamDescription                struct{ Shards []struct{ ShardID string } }
		ShardIterator, NextShardIterator string
		Records                          []struct {
			EventName string
			DynamoDB  struct{ NewImage, OldImage map[string]any }
		}
	}
	call := func(operation, format string, args ...any) error {
		got, err := c.call("dynamodbstreams", operation, fmt.Appendf(nil, format, args...))
		if err != nil {
			return err
		}
		return json.Unmarshal(got, &response)
	}
	if err := call("DescribeStream", `{"StreamArn": %q}`, arn); err != nil || len(response.StreamDescription.Shards) != 1 {
		return fmt.Errorf("%+v: %v", response.StreamDescription, err)
	}
	const start = `{"StreamArn": %q, "ShardId": %q, "ShardIteratorType": "TRIM_HORIZON"}`
	if err := call("GetShardIterator", start, arn, response.StreamDescription.Shards[0].ShardID); err != nil {
		return err
	}
	if err := call("GetRecords", `{"ShardIterator": %q}`, response.ShardIterator); err != nil {
		return err
	}
	var got []any
	for _, r := range response.Records {
		image := r.DynamoDB.NewImage
		if r.EventName == "REMOVE" {
			image = r.DynamoDB.OldImage
		}
		got = append(got, []any{r.EventName, plainJSON(image)})
	}
	return compare("records", want, got)
}

// plainJSON converts an item from DynamoDB's JSON to the form of the records: sets are sorted, and bytes have a prefix.
func plainJSON(it map[string]any) map[string]any {
	for _, value := range it {
		plainJSONValue(value.(map[string]any))
	}
	return it
}

func plainJSONValue(v map[string]any) {
	for kind, value := range v {
		switch kind {
		case "B":
			v[kind] = "b64:" + value.(string)
		case "M":
			plainJSON(value.(map[string]any))
		case "L":
			for _, element := range value.([]any) {
				plainJSONValue(element.(map[string]any))
			}
		case "SS", "NS", "BS":
			var texts []string
			for _, element := range value.([]any) {
				texts = append(texts, map[string]string{"BS": "b64:"}[kind]+element.(string))
			}
			v[kind] = sorted(texts)
		}
	}
}
