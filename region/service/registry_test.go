package service

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/service/metrics"
	"github.com/roundtabledb/roundtable/region/service/status"
	"github.com/roundtabledb/roundtable/replication/strong"
)

func fixed(s Service) Feature { return func(*Env) (Service, error) { return s, nil } }

func open(t *testing.T, features ...Feature) *Registry {
	t.Helper()
	r := new(Registry)
	if err := r.Open(new(Env), features...); err != nil {
		t.Fatal(err)
	}
	return r
}

func counting(n int) Section {
	return NewSection("count", func() int { return n }, func(all map[cluster.NodeID]int) map[cluster.NodeID]int { return all })
}

func TestOpenRefusesInvalidServices(t *testing.T) {
	handler := func(context.Context, *awsjson.Request, []byte) ([]byte, error) { return nil, nil }
	valid := Service{Operations: access.Operations{access.Declare("S.A", access.Always(access.Need{}), handler)}, Status: counting(1)}
	badMetrics := metrics.NewSet(sdkmetric.NewMeterProvider(), "test")
	badMetrics.IntGauge("not a name", "", "Help.")
	for want, s := range map[string]Service{
		`"S.B" needs permissions`:   {Operations: access.Operations{access.Declare("S.B", nil, handler)}},
		`"S.A" is declared twice`:   {Operations: valid.Operations},
		`"count" is declared twice`: {Status: valid.Status},
		"not a name":                {Metrics: badMetrics},
	} {
		var r Registry
		closed := errors.New("closed")
		s.Close = func() error { return closed }
		if err := r.Open(new(Env), fixed(valid), fixed(s)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Open = %v, want %s", err, want)
		}
		if !errors.Is(r.Close(), closed) {
			t.Errorf("%s: the service was not closed", want)
		}
	}
}

func TestServicesCloseOnceInReverseAfterTheirWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var events []string
		note := func(event string) func() error {
			return func() error { events = append(events, event); return nil }
		}
		run := func(ctx context.Context) {
			<-ctx.Done()
			time.Sleep(time.Second)
			events = append(events, "stopped")
		}
		r := open(t, fixed(Service{Run: run, Close: note("first"), Exports: []any{1, "second"}}),
			func(env *Env) (Service, error) { return Service{Close: note(Use[string](env))}, nil })
		for range 2 {
			r.Start()
			if err := r.Close(); err != nil || !slices.Equal(events, []string{"stopped", "second", "first"}) {
				t.Errorf("events = %v, error = %v", events, err)
			}
		}
	})
}

func TestHandoversRunConcurrently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := func(err error) Feature {
			return fixed(Service{HandOver: func(context.Context, *catalog.Table, hosted.Located, hosted.Located) error {
				time.Sleep(time.Second)
				return err
			}})
		}
		start, failed := time.Now(), errors.New("failed")
		err := open(t, slow(failed), fixed(Service{}), slow(nil)).HandOver(t.Context(), nil, hosted.Located{}, hosted.Located{})
		if !errors.Is(err, failed) || time.Since(start) != time.Second {
			t.Errorf("HandOver = %v after %v", err, time.Since(start))
		}
	})
}

func TestFirstRefusalWins(t *testing.T) {
	answering := func(err error) Feature {
		return fixed(Service{
			AdmitWrite:   func(context.Context, *catalog.Table) error { return err },
			TrafficReady: func(*http.Request) error { return err },
		})
	}
	first, second := errors.New("first"), errors.New("second")
	for want, r := range map[error]*Registry{
		nil:   open(t, fixed(Service{}), answering(nil)),
		first: open(t, fixed(Service{}), answering(nil), answering(first), answering(second)),
	} {
		if err := r.AdmitWrite(t.Context(), nil); err != want {
			t.Errorf("AdmitWrite = %v, want %v", err, want)
		}
		if err := r.TrafficReady(nil); err != want {
			t.Errorf("TrafficReady = %v, want %v", err, want)
		}
	}
}

func TestLocalSectionIsNotReported(t *testing.T) {
	r := open(t, fixed(Service{Status: NewLocalSection("local", func() int { return 7 })}))
	if report, err := r.Report(struct{}{}); err != nil || report["local"] != nil {
		t.Errorf("Report = %s, %v", report, err)
	}
	if got := r.Status(nil)["local"]; got != 7 {
		t.Errorf("section = %v, want 7", got)
	}
}

func TestStatusMergesTheReportsOfTwoReleases(t *testing.T) {
	r := open(t, fixed(Service{Status: counting(7), Destinations: func() []status.Destination {
		return []status.Destination{{Kind: "trigger", Name: "x", Table: "a", Lag: 9}, {Kind: "kinesis", Name: "s", Table: "b"}, {Kind: "kinesis", Name: "s", Table: "a"}}
	}}))
	if conflict, err := r.Report(map[string]int{"count": 1}); err == nil || string(conflict["count"]) != "1" || conflict["destinations"] == nil {
		t.Errorf("with a reserved key: %s, %v", conflict, err)
	}
	report, reportErr := r.Report(struct{}{})
	own, err := json.Marshal(report)
	var reports map[cluster.NodeID]Report
	const older = `{"destinations": [{"kind": "trigger", "name": "x", "table": "a", "lag": 5, "failing": true}]}`
	if err := errors.Join(reportErr, err, json.Unmarshal([]byte(`{"new": `+string(own)+`, "old": `+older+`}`), &reports)); err != nil {
		t.Fatal(err)
	}
	want := map[string]any{
		"count": map[cluster.NodeID]int{"new": 7},
		"destinations": []status.Destination{
			{Kind: "kinesis", Name: "s", Table: "a"}, {Kind: "kinesis", Name: "s", Table: "b"}, {Kind: "trigger", Name: "x", Table: "a", Lag: 9, Failing: true},
		},
	}
	if diff := cmp.Diff(want, r.Status(reports)); diff != "" {
		t.Errorf("status (-want +got):\n%s", diff)
	}
}

func TestCatchUpWaitsForOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Registry
		brief, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := r.CatchUp(brief, nil); !errors.Is(err, strong.ErrBacklog) {
			t.Errorf("before Open, got %v, for which a move would not wait", err)
		}
		behind, result := errors.New("behind"), make(chan error)
		go func() { result <- r.CatchUp(t.Context(), nil) }()
		synctest.Wait()
		if err := r.Open(new(Env), fixed(Service{CatchUp: func(context.Context, *catalog.Table) error { return behind }})); err != nil {
			t.Fatal(err)
		}
		if err := <-result; !errors.Is(err, behind) {
			t.Errorf("got %v, want the error of the service", err)
		}
	})
}
