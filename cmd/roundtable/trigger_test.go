package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
)

const describedTrigger = `{"Table":"orders","UUID":"id-1","FunctionArn":"arn:aws:lambda:eu:000000000000:function:notify","State":"Enabled",
	"LastProcessingResult":"PROBLEM: \u001b[2J","BatchSize":100,"MaximumBatchingWindowInSeconds":0,"ParallelizationFactor":1,
	"MaximumRetryAttempts":-1,"MaximumRecordAgeInSeconds":60,"BisectBatchOnFunctionError":false,
	"Status":{"LagSeconds":61.5,"BacklogRecords":3,"BacklogBytes":2048,"LastError":"connection refused","LastErrorTime":"2026-01-02T03:04:05Z"}}`

func TestTriggerCommand(t *testing.T) {
	t.Setenv("ROUNDTABLE_FUNCTION", "notify=http://127.0.0.1/secret") // as in a node's container
	nulls, spaces := regexp.MustCompile(`"\w+":null,|,"\w+":null`), regexp.MustCompile(` +`)
	for _, test := range []struct{ args, request, output string }{
		{"create --table orders --function notify", `POST /triggers {"FunctionName":"notify","Table":"orders","StartingPosition":"LATEST"}`,
			"Created trigger id-1 from table orders to function notify."},
		{`update id-1 --enabled=false --max-retries 0 --report-batch-item-failures=false --filter= --on-failure s3://failed/a`,
			`POST /triggers/id-1/update {"Enabled":false,"MaximumRetryAttempts":0,"FunctionResponseTypes":[],"FilterCriteria":{"Filters":null},` +
				`"DestinationConfig":{"OnFailure":{"Destination":"arn:aws:s3:::failed/a"}}}`, "Updated trigger id-1"},
		{"update id-1 --local-writes-only", `POST /triggers/id-1/update {"LocalWritesOnly":true}`, "Updated trigger id-1"},
		{"delete id-1 --json", "POST /triggers/id-1/delete ", `"UUID": "id-1"`},
		{"describe id-1", "GET /triggers/id-1 ", "Lag 1m1.5s\nBacklog 3 records, 2.0 KiB\nDiscarded 0 records\nLost 0 records\nLast error connection refused at 2026-01-02T03:04:05Z"},
		{"list", "GET /triggers ", `id-1 orders notify Enabled "PROBLEM: \x1b[2J"`},
		{"list --table users", "GET /triggers ", "No triggers."},
		{"create --table orders", "", "--table and --function are required"},
		{"update id-1", "", "nothing to update"},
		{"delete ..", "", "invalid trigger ID"},
	} {
		var request string
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !strings.HasPrefix(r.URL.Path, "/triggers") {
				return
			}
			body, _ := io.ReadAll(r.Body)
			request = r.Method + " " + r.URL.Path + " " + nulls.ReplaceAllString(string(body), "")
			response := describedTrigger
			if request == "GET /triggers " {
				response = "[" + response + "]"
			}
			_, _ = io.WriteString(w, response)
		}))
		var out strings.Builder
		cmd := triggerCommand()
		cmd.SilenceUsage = true
		cmd.SetArgs(append(strings.Fields(test.args), "--endpoint", node.URL))
		cmd.SetOut(&out)
		cmd.SetErr(&out)
		err := cmd.ExecuteContext(t.Context())
		node.Close()
		if (err != nil) != (test.request == "") || request != test.request || !strings.Contains(spaces.ReplaceAllString(out.String(), " "), test.output) {
			t.Errorf("%s: %v\nrequest: %s\noutput: %s", test.args, err, request, out.String())
		}
	}
}
