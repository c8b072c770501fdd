package telemetry

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

func TestSlowRequestsAreBounded(t *testing.T) {
	tel := Telemetry{slow: new(slowLog)}
	request := &awsjson.Request{Remote: "127.0.0.1:9", Caller: &policy.Principal{ARN: "unverified"}}
	for i := range 250 {
		tel.slow.keep(&awsjson.Observation{Request: request, Stages: new(trace.Breakdown)}, time.Duration(i)*time.Second, slices.Repeat([]string{strings.Repeat("t", 999)}, 99))
	}
	got := tel.SlowRequests()
	if r := got[0]; len(got) != 100 || r.Seconds != 150 || len(r.Tables) != 10 || len(r.Tables[0]) != 255 || r.Source != "127.0.0.1" || r.Principal != "" {
		t.Errorf("the first of %d is %+v", len(got), r)
	}
}
