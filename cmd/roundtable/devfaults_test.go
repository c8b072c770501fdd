package main

import (
	"bufio"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
)

func TestDevLogsFaultsInEveryMode(t *testing.T) {
	for _, mode := range []string{"--in-memory", "--regions a", "--in-memory --isolate-access-keys"} {
		t.Run(mode, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), must.Get(os.Executable()), strings.Fields("dev --port 0 --exit-on-stdin-close --fault-seed 0 --fault-exclude stale-read "+mode)...)
			var log strings.Builder
			cmd.Dir, cmd.Env, cmd.Stderr = t.TempDir(), append(os.Environ(), asProgram+"=1"), &log
			stdin, stdout := must.Get(cmd.StdinPipe()), must.Get(cmd.StdoutPipe())
			must.Succeed(t, cmd.Start())
			url := regexp.MustCompile(`http://[0-9.:]+`).FindString(must.Get(bufio.NewReader(stdout).ReadString('\n')))
			call := func(operation, body string) string {
				endpoint := labEndpoint("a", url, "key", "secret")
				_, response, err := endpoint.Call(t.Context(), "DynamoDB_20120810."+operation, body)
				must.Succeed(t, err)
				return string(response)
			}
			call("CreateTable", `{"TableName":"orders","BillingMode":"PAY_PER_REQUEST",
				"KeySchema":[{"AttributeName":"id","KeyType":"HASH"}],"AttributeDefinitions":[{"AttributeName":"id","AttributeType":"S"}]}`)
			for origin, want := range map[string]int{"": http.StatusOK, "http://example.test": http.StatusForbidden} {
				r := must.Get(http.NewRequest(http.MethodPost, url+"/dev/inject-fault", strings.NewReader(`{"kind":"conflict","accessKeyId":"key"}`)))
				r.Header.Set("Origin", origin)
				response := must.Get(http.DefaultClient.Do(r))
				if must.Succeed(t, response.Body.Close()); response.StatusCode != want {
					t.Errorf("from the origin %q: %s", origin, response.Status)
				}
			}
			if response := call("PutItem", `{"TableName":"orders","Item":{"id":{"S":"1"}}}`); !strings.Contains(response, "TransactionConflictException") {
				t.Errorf("PutItem: %s", response)
			}
			for range 10 {
				call("Scan", `{"TableName":"orders"}`)
			}
			must.Succeed(t, stdin.Close())
			must.Succeed(t, cmd.Wait())
			if !strings.Contains(log.String(), "fault=conflict operation=PutItem table=orders") || !strings.Contains(log.String(), "operation=Scan") ||
				strings.Contains(log.String(), "stale-read") {
				t.Errorf("the log is %s", &log)
			}
		})
	}
}

func TestOnlyDevHasFaults(t *testing.T) {
	for _, cmd := range root(nil).Commands() {
		if has := cmd.Flags().Lookup(faultSeedFlag) != nil; has != (cmd.Name() == devName) {
			t.Errorf("%s has --%s: %v", cmd.Name(), faultSeedFlag, has)
		}
	}
}
