package process_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage"
)

// TestVerifyIndexes checks that operators can verify a table's indexes through either port, and get the reason for
// a failure.
func TestVerifyIndexes(t *testing.T) {
	store := apitest.New(t)
	front, back := newPipes(), newPipes()
	s, err := processtest.PrepareServer(process.ServerOptions{
		Options: admin.Options{
			Region: apitest.Region, Tables: store,
			VerifyIndexes: func(_ context.Context, table string, from []byte) (router.Verified, error) {
				switch {
				case table == "busy":
					return router.Verified{}, storage.Errorf(storage.Unavailable, "no leader")
				case table != "orders":
					return router.Verified{}, storage.Errorf(storage.ResourceNotFound, "no %s", table)
				case len(from) == 0:
					return router.Verified{Items: 5, Next: []byte{0xff, 0xfe}}, nil
				}
				return router.Verified{Items: len(from), Stale: 1}, nil
			},
		},
		API: front, Operations: back, OperationsOnAPI: true, Store: store,
	})
	if err != nil {
		t.Fatal(err)
	}
	s.Open()
	var first router.Verified
	_, page, err := postTo(t, back.client(t), "/indexes/verify?table=orders", "", "")
	if err != nil || json.Unmarshal([]byte(page), &first) != nil {
		t.Fatal(page, err)
	}
	next := base64.StdEncoding.EncodeToString(first.Next)
	for _, tt := range []struct{ table, from, want string }{
		{"orders", "", `200 {"items":5,"entries":0,"missing":0,"stale":0,"leftOver":0,"next":"`},
		{"orders", "//4=", "421 from is not"},
		{"busy", next, "421 from is not"},
		{"orders", next, `200 {"items":2,"entries":0,"missing":0,"stale":1,"leftOver":0}`},
		{"orders", "?", "400 from is not"},
		{"other", "", "400 "},
		{"busy", "", "503 "},
	} {
		for _, door := range []*pipes{front, back} {
			r, err := door.client(t).PostForm("http://ops/indexes/verify?"+url.Values{"table": {tt.table}, "from": {tt.from}}.Encode(), nil)
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(r.Body)
			r.Body.Close()
			if got := fmt.Sprint(r.StatusCode, " ", string(body)); err != nil || !strings.HasPrefix(got, tt.want) {
				t.Errorf("%s from %q: %s %v, want %s", tt.table, tt.from, got, err, tt.want)
			}
		}
	}
	if status, _ := getPath(t, back.client(t), "/indexes/verify"); status != http.StatusMethodNotAllowed {
		t.Errorf("GET: %d", status)
	}
	if status, body, err := postTo(t, front.client(t), "/indexes/verify", "ListTables", "{}"); err != nil || status != 200 {
		t.Errorf("a client on the operators' path: %d %s %v", status, body, err)
	}
	if err := s.Close(t.Context()); err != nil {
		t.Error(err)
	}
}
