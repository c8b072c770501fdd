package server_test

import (
	"testing"

	"github.com/roundtabledb/roundtable/region/api/apitest"
	"github.com/roundtabledb/roundtable/region/server"
)

func TestHealthChecksOnTheAPIPort(t *testing.T) {
	for name, o := range map[string]server.Options{
		"serve": {},
		"dev":   {OperationsOnAPI: true},
		"local": {OperationsOnAPI: true, InPlaceOfLocal: true},
	} {
		t.Run(name, func(t *testing.T) {
			store, front := apitest.New(t), newPipes()
			o.Region, o.API, o.Store, o.Tables = apitest.Region, front, store, store
			s, err := server.Prepare(o)
			if err != nil {
				t.Fatal(err)
			}
			client := front.client(t)
			expect := func(state string, ready int) {
				t.Helper()
				for path, want := range map[string]int{"/healthz": 200, "/readyz": ready, "/ping": ready, "/shell": ready, "/shell/": ready} {
					if status, body := get(t, client, path); status != want {
						t.Errorf("%s: GET %s = %d %q, want %d", state, path, status, body, want)
					}
				}
			}
			expect("starting", 503)
			s.Open()
			expect("serving", 200)
			s.Drain()
			expect("draining", 503)
			if err := s.Close(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
}
