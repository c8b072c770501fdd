package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestConfirmMoveAsksFirst(t *testing.T) {
	for _, c := range []struct {
		moved, confirms bool
		answer, want    string
	}{
		{true, true, "eu\n", "is confirmed"},
		{true, false, "us\n", errDeclined.Error()},
		{false, false, "eu\n", "nothing to confirm"},
	} {
		var confirmed atomic.Bool
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			confirmed.Store(r.Method == http.MethodPost)
			fmt.Fprintf(w, `{"region": "eu", "moved": %t, "confirmed": %t}`, c.moved, confirmed.Load())
		}))
		t.Cleanup(node.Close)
		var out strings.Builder
		cmd := confirmMoveCommand()
		cmd.SetArgs([]string{"--endpoint", node.URL})
		cmd.SetIn(strings.NewReader(c.answer))
		cmd.SetOut(&out)
		cmd.SetErr(&out)
		err := cmd.ExecuteContext(t.Context())
		if confirmed.Load() != c.confirms || (err != nil) != (c.moved != c.confirms) || !strings.Contains(out.String(), c.want) {
			t.Errorf("%+v: confirmed %t, %v: %s", c, confirmed.Load(), err, &out)
		}
	}
}
