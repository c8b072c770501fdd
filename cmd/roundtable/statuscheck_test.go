package main

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/service/status"
)

func TestStatusCheck(t *testing.T) {
	for change, want := range map[string]string{
		`{}`: "",
		`{"problems": [], "archive": {"unusable": 1}}`:                          "", // the node's list decides
		`{"problems": [{"severity": "notice"}]}`:                                "",
		`{"problems": [{"severity": "new", "code": "new", "message": "text"}]}`: "text [new]",
	} {
		var s status.Status
		if err := json.Unmarshal([]byte(change), &s); err != nil {
			t.Fatal(err)
		}
		err := checkRegions([]status.Status{s})
		if (err == nil) != (want == "") || err != nil && (exitStatus(err) != 69 || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %v, want %q", change, err, want)
		}
	}
}

func TestUnknownSubcommandsFail(t *testing.T) {
	groups := []string{"roundtable completion"}
	for queue := root(nil).Commands(); len(queue) > 0; queue = append(queue[1:], queue[0].Commands()...) {
		if queue[0].HasSubCommands() {
			groups = append(groups, queue[0].CommandPath())
		}
	}
	for _, group := range groups {
		if err := execute(t.Context(), root(nil), strings.Fields(group+" drian a")); err == nil || !strings.Contains(err.Error(), "drian") {
			t.Errorf("%s drian a: %v", group, err)
		}
	}
}

func TestJoiningNodeDoesNotConfirmARemoval(t *testing.T) {
	joining := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"region": "eu", "waiting": "a quorum"}`)
	}))
	defer joining.Close()
	if awaitNode(t.Context(), io.Discard, joining.URL, "a", "remove") == nil {
		t.Error("an empty list of nodes was taken for a finished removal")
	}
}

func TestInterruptedConflictListFails(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	slow := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { interrupt() }))
	defer slow.Close()
	if execute(ctx, root(nil), []string{"roundtable", "conflicts", "orders", "--endpoint", slow.URL}) == nil {
		t.Error("an incomplete list ended with status 0")
	}
}

func TestStatusWithoutAListOfProblemsIsNotHealthy(t *testing.T) {
	for status, healthy := range map[string]bool{`{"region": "eu"}`: false, `{"region": "eu", "problems": []}`: true} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, status) }))
		out, _, err := runCommand(t, "status --check --endpoint "+node.URL)
		node.Close()
		if (err == nil) != healthy || strings.Contains(out, "No problems found") != healthy {
			t.Errorf("%s: %v\n%s", status, err, out)
		}
	}
}
