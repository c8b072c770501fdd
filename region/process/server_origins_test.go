package process_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/process"
)

func TestOrigins(t *testing.T) {
	for _, c := range []struct{ list, allowed, refused string }{
		{
			"", "http://localhost:3000 https://localhost http://127.0.0.1:5173 http://[::1]:80 http://shop.localhost:3000",
			"https://news.example null http://localhost.news.example http://127.0.0.1.news.example http://notlocalhost http://192.0.2.1:8000 ://",
		},
		{"*", "https://news.example null http://localhost", ""},
		{"null", "null", "https://news.example"},
		{
			"https://App.example/ http://other.example:8080", "https://app.example https://app.example:443 http://other.example:8080",
			"http://app.example https://app.example:8443 https://app.example.news.example http://other.example http://localhost",
		},
		{"app.example other.example:443", "http://app.example:81 https://app.example https://other.example", "https://a.app.example http://other.example"},
	} {
		store := apitest.New(t)
		s := startServer(t, process.ServerOptions{Options: admin.Options{Region: apitest.Region, Tables: store}, Store: store, Origins: strings.Fields(c.list)})
		for origins, status := range map[string]int{c.allowed: http.StatusOK, c.refused: http.StatusForbidden} {
			for origin := range strings.FieldsSeq(origins) {
				for _, method := range []string{http.MethodOptions, http.MethodPost} {
					r, w := httptest.NewRequest(method, "/", strings.NewReader("{}")), httptest.NewRecorder()
					r.Header = http.Header{"Origin": {origin}, "X-Amz-Target": {"DynamoDB_20120810.ListTables"}, "Content-Type": {"application/x-amz-json-1.0"}}
					s.Handler().ServeHTTP(w, r)
					if shown := w.Header().Get("Access-Control-Allow-Origin") != ""; w.Code != status || shown != (status == http.StatusOK) {
						t.Errorf("%s from %s under %q: %d, shown to the page: %v: %s", method, origin, c.list, w.Code, shown, w.Body)
					}
				}
			}
		}
		if err := s.Close(t.Context()); err != nil {
			t.Error(err)
		}
	}
	for _, entry := range []string{"", "https://", "*.example", "https://app.example/page", "https://user@app.example", "app.example:port", "a b"} {
		if (process.Origins{entry}).Validate() == nil {
			t.Errorf("%q is accepted", entry)
		}
	}
}
