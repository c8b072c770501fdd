package roundtabletest

import (
	"strings"
	"testing"
	"time"
)

func TestInjectFault(t *testing.T) {
	t.Parallel()
	const region = "us-east-1"
	d := Start(t, region)
	d.CreateGlobalTable("orders", "id", "line")
	get := object{"TableName": "orders", "Key": key("1")}
	d.InjectFault(Fault{Kind: "throttle", Operation: "GetItem", Table: "orders", Count: 3})
	for i := 0; i < 2; i++ {
		if _, err := d.call(region, "GetItem", get); err == nil || !strings.Contains(err.Error(), "Throughput exceeds") {
			t.Errorf("GetItem: %v", err)
		}
	}
	d.ClearFaults()
	d.InjectFault(Fault{Kind: "delay", Delay: time.Millisecond})
	mustCall(t, d, region, "GetItem", get)
	wantFailure(t, func(t testing.TB) { d.With(t).InjectFault(Fault{Kind: "meteor"}) }, "unknown kind")
}
