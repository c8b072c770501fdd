package process_test

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/process"
)

func TestHealthChecksOnTheAPIPort(t *testing.T) {
	for name, o := range map[string]process.ServerOptions{
		"serve": {},
		"dev":   {OperationsOnAPI: true},
		"local": {OperationsOnAPI: true, InPlaceOfLocal: true},
	} {
		t.Run(name, func(t *testing.T) {
			store, front := apitest.New(t), newPipes()
			o.Region, o.API, o.Store, o.Tables = apitest.Region, front, store, store
			s, err := processtest.PrepareServer(o)
			if err != nil {
				t.Fatal(err)
			}
			client := front.client(t)
			expect := func(state string, ready int) {
				t.Helper()
				for path, want := range map[string]int{"/healthz": 200, "/readyz": ready, "/ping": ready, "/shell": ready, "/shell/": ready} {
					if status, body := getPath(t, client, path); status != want {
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

func TestReadinessModesForStrongTables(t *testing.T) {
	var up atomic.Bool
	store, front := apitest.New(t), newPipes()
	s, err := processtest.PrepareServer(process.ServerOptions{
		Options: admin.Options{
			Region: apitest.Region, Tables: store,
			RegionReady: func() error { return nil },
			Ready:       func() error { return map[bool]error{false: errors.New("no leader")}[up.Load()] },
		},
		API: front, Store: store,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close(t.Context())
	s.Open()
	client := front.client(t)
	for i, step := range []struct {
		up   bool
		mode string
		want int
	}{
		{false, "ignore", 200}, {false, "startup", 503}, {true, "startup", 200},
		{false, "startup", 200}, {false, "require", 503}, {false, "", 503}, {true, "other", 400},
		{true, "ignore&check=other", 400}, {false, "require&check=traffic", 200}, {false, "require&check=kubernetes", 503},
	} {
		up.Store(step.up)
		if status, body := getPath(t, client, "/readyz?strong="+step.mode); status != step.want {
			t.Errorf("step %d, %+v: %d %q", i, step, status, body)
		}
	}
}
