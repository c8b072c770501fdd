package integration

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/lambda"
	"github.com/aws/aws-sdk-go-v2/service/lambda/types"

	"github.com/roundtabledb/roundtable/e2e/must"
)

const invalidValue = "400 InvalidParameterValueException"

func TestEventSourceMappings(t *testing.T) {
	runLambdaAPI(t, nil, func(t *testing.T, r *lambdaRig) {
		orders, users := r.stream("orders", "NEW_IMAGE"), r.stream("users", "KEYS_ONLY")
		testInvalidCreate(t, r, orders)
		m, err := r.create("admin", orders, "notify", func(in *createInput) { in.Tags = map[string]string{"team": "shop", "a b": ""} })
		must.Succeed(t, err)
		got := fmt.Sprintln(*m.FunctionArn, m.StartingPosition, *m.BatchSize, *m.MaximumBatchingWindowInSeconds, *m.ParallelizationFactor, *m.MaximumRetryAttempts,
			*m.MaximumRecordAgeInSeconds, *m.BisectBatchOnFunctionError, *m.TumblingWindowInSeconds, m.FunctionResponseTypes, m.FilterCriteria, m.DestinationConfig)
		if want := functionPrefix + "notify LATEST 100 0 1 -1 -1 false 0 [] <nil> <nil>\n"; got != want || *m.EventSourceArn != orders || m.LastModified.IsZero() {
			t.Errorf("defaults: got %s want %s", got, want)
		}
		_, err = r.create("admin", orders, functionPrefix+"notify")
		refused(t, err, "409 ResourceConflictException", "")

		testList(t, r, orders, users)
		testUpdate(t, r, m.UUID)
		testTags(t, r, m.EventSourceMappingArn)
		r.remove("admin", m.UUID)
		_, err = r.as("admin").ListTags(t.Context(), &sdk.ListTagsInput{Resource: m.EventSourceMappingArn})
		refused(t, err, "404 ResourceNotFoundException", "")
		_, err = r.as("admin").GetFunction(t.Context(), &sdk.GetFunctionInput{FunctionName: aws.String("notify")})
		refused(t, err, "404 UnknownOperationException", "does not support the Lambda operation")

		log, err := os.ReadFile(r.auditLog)
		must.Succeed(t, err)
		for _, operation := range []string{"CreateEventSourceMapping", "UpdateEventSourceMapping", "TagResource", "DeleteEventSourceMapping"} {
			if !hasLine(string(log), operation, "lambda.amazonaws.com", "user/admin", *m.EventSourceMappingArn, orders, "success") {
				t.Errorf("the audit log lacks %s:\n%s", operation, log)
			}
		}
		response, err := r.HTTP.Get(r.node.OperationsURL + "/metrics")
		must.Succeed(t, err)
		defer response.Body.Close()
		if metrics, _ := io.ReadAll(response.Body); response.StatusCode != http.StatusOK || !hasLine(string(metrics), `"lambda:CreateEventSourceMapping"`) {
			t.Error("the metrics lack lambda:CreateEventSourceMapping")
		}
	})
}

func hasLine(text string, parts ...string) bool {
	return slices.ContainsFunc(strings.Split(text, "\n"), func(line string) bool {
		return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(line, part) })
	})
}

func filters(patterns ...string) *types.FilterCriteria {
	c := new(types.FilterCriteria)
	for _, p := range patterns {
		c.Filters = append(c.Filters, types.Filter{Pattern: &p})
	}
	return c
}

func testInvalidCreate(t *testing.T, r *lambdaRig, stream string) {
	for text, change := range map[string]func(*createInput){
		"BatchSize":               func(in *createInput) { in.BatchSize = aws.Int32(0) },
		"TumblingWindowInSeconds": func(in *createInput) { in.TumblingWindowInSeconds = aws.Int32(10) },
		"KMSKeyArn":               func(in *createInput) { in.KMSKeyArn = aws.String("key") },
		"ScalingConfig":           func(in *createInput) { in.ScalingConfig = &types.ScalingConfig{MaximumConcurrency: aws.Int32(2)} },
		"AT_TIMESTAMP":            func(in *createInput) { in.StartingPosition = "AT_TIMESTAMP" },
		"StartingPosition":        func(in *createInput) { in.StartingPosition = "" },
		"EventSourceArn":          func(in *createInput) { in.EventSourceArn = aws.String(strings.Replace(stream, ":eu:", ":us:", 1)) },
		"tream":                   func(in *createInput) { in.EventSourceArn = aws.String(stream + "0") },
		"missing":                 func(in *createInput) { in.FunctionName = aws.String("missing") },
		"Use its name":            func(in *createInput) { in.FunctionName = aws.String("123456789012:function:notify") },
		"filter 2":                func(in *createInput) { in.FilterCriteria = filters(`{"a":[1]}`, `{"a":1}`) },
		"SQS":                     func(in *createInput) { in.DestinationConfig = onFailure("arn:aws:sqs:eu:000000000000:queue") },
		"did you mean":            func(in *createInput) { in.Tags = map[string]string{"roundtable:local-write-only": "true"} },
		"reserved":                func(in *createInput) { in.Tags = map[string]string{"AWS:x": ""} },
		"OnSuccess": func(in *createInput) {
			in.DestinationConfig = &types.DestinationConfig{OnSuccess: &types.OnSuccess{Destination: aws.String("arn:aws:s3:::b")}}
		},
	} {
		_, err := r.create("admin", stream, "notify", change)
		refused(t, err, invalidValue, text)
	}
	_, err := r.create("admin", stream, "http://other.test/")
	refused(t, err, "400 ValidationException", "FunctionName")
	_, err = r.create("admin", stream, "notify", func(in *createInput) { in.FilterCriteria = filters(strings.Repeat(" ", 512<<10)) })
	refused(t, err, "413 RequestTooLargeException", "smaller than")
	_, err = r.create("unknown", stream, "notify")
	refused(t, err, "403 UnrecognizedClientException", "security token")
	if out, err := r.as("admin").ListEventSourceMappings(t.Context(), nil); err != nil || out.EventSourceMappings == nil || len(out.EventSourceMappings) > 0 {
		t.Errorf("after invalid requests: %+v, %v", out, err)
	}
}

func testList(t *testing.T, r *lambdaRig, orders, users string) {
	_, err := r.create("admin", orders, "index")
	must.Succeed(t, err)
	_, err = r.create("admin", users, "notify")
	must.Succeed(t, err)
	for _, test := range []struct {
		stream, function *string
		want             int
	}{{nil, nil, 3}, {&orders, nil, 2}, {nil, aws.String("notify"), 2}, {&users, aws.String(functionPrefix + "notify"), 1}, {&users, aws.String("index"), 0}} {
		seen := map[string]bool{}
		pages := sdk.NewListEventSourceMappingsPaginator(r.as("admin"), &sdk.ListEventSourceMappingsInput{
			EventSourceArn: test.stream, FunctionName: test.function, MaxItems: aws.Int32(1),
		})
		for pages.HasMorePages() {
			page, err := pages.NextPage(t.Context())
			must.Succeed(t, err)
			for i, m := range page.EventSourceMappings {
				if i > 0 || seen[*m.UUID] {
					t.Fatalf("item %d of a page is %s, after %v", i, *m.UUID, seen)
				}
				seen[*m.UUID] = true
			}
		}
		if len(seen) != test.want {
			t.Errorf("list %q, %q: got %d, want %d", aws.ToString(test.stream), aws.ToString(test.function), len(seen), test.want)
		}
	}
	_, err = r.as("admin").ListEventSourceMappings(t.Context(), &sdk.ListEventSourceMappingsInput{Marker: aws.String("x")})
	refused(t, err, invalidValue, "Marker")
	_, err = r.as("admin").ListEventSourceMappings(t.Context(), &sdk.ListEventSourceMappingsInput{MaxItems: aws.Int32(10_001)})
	refused(t, err, "400 ValidationException", "MaxItems")
}

func testUpdate(t *testing.T, r *lambdaRig, uuid *string) {
	update := func(in sdk.UpdateEventSourceMappingInput, want string) {
		t.Helper()
		in.UUID = uuid
		_, err := r.as("admin").UpdateEventSourceMapping(t.Context(), &in)
		must.Succeed(t, err)
		m, err := r.as("admin").GetEventSourceMapping(t.Context(), &sdk.GetEventSourceMappingInput{UUID: uuid})
		must.Succeed(t, err)
		got := fmt.Sprintln(*m.State, strings.TrimPrefix(*m.FunctionArn, functionPrefix), *m.BatchSize, *m.MaximumBatchingWindowInSeconds, *m.ParallelizationFactor,
			*m.MaximumRetryAttempts, *m.MaximumRecordAgeInSeconds, *m.BisectBatchOnFunctionError, m.FunctionResponseTypes)
		if m.FilterCriteria != nil {
			got += *m.FilterCriteria.Filters[0].Pattern
		}
		if m.DestinationConfig != nil {
			got += *m.DestinationConfig.OnFailure.Destination
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	const pattern, bucket = `{ "eventName": ["<é>"] }`, "arn:aws:s3:::failed/orders"
	update(sdk.UpdateEventSourceMappingInput{
		Enabled: aws.Bool(false), FunctionName: aws.String("other"), BatchSize: aws.Int32(7), MaximumBatchingWindowInSeconds: aws.Int32(2),
		ParallelizationFactor: aws.Int32(3), MaximumRetryAttempts: aws.Int32(0), MaximumRecordAgeInSeconds: aws.Int32(60), BisectBatchOnFunctionError: aws.Bool(true),
		FunctionResponseTypes: []types.FunctionResponseType{"ReportBatchItemFailures"}, FilterCriteria: filters(pattern), DestinationConfig: onFailure(bucket),
	}, "Disabled other 7 2 3 0 60 true [ReportBatchItemFailures]\n"+pattern+bucket)
	update(sdk.UpdateEventSourceMappingInput{Enabled: aws.Bool(true)}, "Enabled other 7 2 3 0 60 true [ReportBatchItemFailures]\n"+pattern+bucket)
	// Terraform removes settings with empty values.
	update(sdk.UpdateEventSourceMappingInput{
		FunctionResponseTypes: []types.FunctionResponseType{}, FilterCriteria: filters(), DestinationConfig: &types.DestinationConfig{OnFailure: &types.OnFailure{}},
		ScalingConfig: &types.ScalingConfig{}, KMSKeyArn: aws.String(""), TumblingWindowInSeconds: aws.Int32(0),
		MetricsConfig: &types.EventSourceMappingMetricsConfig{Metrics: []types.EventSourceMappingMetric{}},
	}, "Enabled other 7 2 3 0 60 true []\n")
}

func testTags(t *testing.T, r *lambdaRig, arn *string) {
	client := r.as("admin")
	_, err := client.TagResource(t.Context(), &sdk.TagResourceInput{Resource: arn, Tags: map[string]string{"env": "test", "x/y": "z"}})
	must.Succeed(t, err)
	_, err = client.UntagResource(t.Context(), &sdk.UntagResourceInput{Resource: arn, TagKeys: []string{"x/y", "a b"}})
	must.Succeed(t, err)
	out, err := client.ListTags(t.Context(), &sdk.ListTagsInput{Resource: arn})
	if must.Succeed(t, err); !maps.Equal(out.Tags, map[string]string{"team": "shop", "env": "test"}) {
		t.Errorf("tags: %v", out.Tags)
	}
	_, err = client.ListTags(t.Context(), &sdk.ListTagsInput{Resource: aws.String(functionPrefix + "notify")})
	refused(t, err, invalidValue, "Only event source mappings")
}
