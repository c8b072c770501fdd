package awsjson_test

import (
	"context"
	"maps"
	"net/http"
	"net/http/httptest"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/fairshare"
)

func servePut(h http.Handler, body string) {
	r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body))
	r.Header = http.Header{"X-Amz-Target": {awsjson.TargetPrefix + "PutItem"}, "Content-Type": {"application/x-amz-json-1.0"}}
	h.ServeHTTP(httptest.NewRecorder(), r)
}

var putWithAStage = awsjson.Targets{awsjson.TargetPrefix + "PutItem": func(ctx context.Context, _ *awsjson.Request, dst []byte) ([]byte, error) {
	trace.Begin(ctx, trace.Commit).End(nil)
	return append(dst, "{}"...), nil
}}

func TestRecordingStagesDoesNotAllocate(t *testing.T) {
	if info, _ := debug.ReadBuildInfo(); slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		t.Skip("under the race detector, pools drop their contents at random")
	}
	allocations := func(record bool) float64 {
		h := awsjson.NewHandler(awsjson.Options{Targets: putWithAStage, RecordStages: record, Observe: func(context.Context, awsjson.Observation) {}})
		return testing.AllocsPerRun(200, func() { servePut(h, "{}") })
	}
	if without, with := allocations(false), allocations(true); with != without {
		t.Errorf("%v allocations with stages, %v without", with, without)
	}
}

func TestWaitForMemoryIsAStage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shares := fairshare.New(1<<20, 1)
		var other fairshare.Use
		other.Begin(shares)
		if err := other.Receive(t.Context(), fairshare.OrdinaryBody); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(time.Second, other.End)
		got := map[string]time.Duration{}
		servePut(awsjson.NewHandler(awsjson.Options{
			Targets: putWithAStage, Shares: shares, RecordStages: true,
			Observe: func(_ context.Context, o awsjson.Observation) {
				for stage, total := range o.Stages.Stages() {
					got[stage.String()] = total.Sum
				}
			},
		}), "{}"+strings.Repeat(" ", 100<<10))
		if want := map[string]time.Duration{"receive": time.Second, "memory": time.Second, "commit": 0}; !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
