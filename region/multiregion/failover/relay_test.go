package failover

import (
	"io"
	"testing"
	"time"
)

func TestAbandonedRelays(t *testing.T) {
	long := time.Now().Add(-2 * relayRetention)
	for name, c := range map[string]struct {
		relay relay
		want  bool
	}{
		"scanning":           {relay{used: long}, false},
		"finished":           {relay{used: long, done: true}, true},
		"failing":            {relay{used: long, err: io.EOF}, true},
		"failing and polled": {relay{used: time.Now(), err: io.EOF}, false},
	} {
		if got := c.relay.abandoned(); got != c.want {
			t.Errorf("%s: abandoned is %t", name, got)
		}
	}
}
