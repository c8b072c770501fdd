package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// The node refuses every request with its method, target and body, so the error shows what a command has
// sent, and whether the command's errors name the endpoint.
func TestRequestsOfOperatorCommands(t *testing.T) {
	echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		http.Error(w, fmt.Sprintf("%s %s %s", r.Method, r.RequestURI, body), http.StatusBadRequest)
	}))
	defer echo.Close()
	for args, want := range map[string]string{
		"kafka list":         "GET /kafka",
		"kafka describe a/%": "GET /kafka/a%2F%25",
		"kafka describe ..":  `".." is not the name of a Kafka destination`,
		"kafka create a --table t --to k --topic c": "POST /kafka/a/create?existing-items=false&source=t&to=k&topic=c",
		"kafka skip a":       "set either --record or --all",
		"kafka skip a --all": "POST /kafka/a/skip?all=true&record=",
		"kafka delete a":     "POST /kafka/a/delete?discard-backlog=false",

		"integration list":                           "GET /integrations",
		"integration enable a":                       "POST /integrations/a/enable",
		"integration delete .":                       `"." is not the name of an integration`,
		"integration delete a%s":                     "POST /integrations/a%25s/delete?drop-table=false&force=false",
		"integration update a --refresh-interval 1h": "POST /integrations/a/update?refresh-interval=1h0m0s",

		"trigger list":       "ENDPOINT: GET /triggers",
		"trigger describe /": `invalid trigger ID "/": "roundtable trigger list" shows the IDs`,
		"trigger update a":   "nothing to update: give at least one setting",
		"trigger delete a":   "ENDPOINT: POST /triggers/a/delete",

		"iam":                "ENDPOINT: GET /iam",
		"jobs cancel a":      "POST /jobs/a/cancel",
		"table partitions t": "ENDPOINT: GET /partitions/t",
		"upgrade hold":       "POST /upgrade/hold",
	} {
		if _, _, err := runCommand(t, args+" --endpoint "+echo.URL); strings.ReplaceAll(fmt.Sprint(err), echo.URL, "ENDPOINT") != want {
			t.Errorf("%s: got %v, want %s", args, err, want)
		}
	}
}
