package destination

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/feed"
)

func TestProgressOfAConsumerIsThatOfItsWorstSink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a attempts
		failing, waiting := &Sink{Source: feed.Source{Consumer: "c"}}, &Sink{Source: feed.Source{Consumer: "c"}}
		down := errors.New("down")
		expect := func(when string, want Progress) {
			t.Helper()
			if got := a.byConsumer(time.Now())["c"]; got != want {
				t.Errorf("%s: got %+v, want %+v", when, got, want)
			}
		}
		a.begin(failing, time.Now().Add(-time.Minute).UnixMilli())
		a.end(failing, down)
		a.wait(waiting, time.Now())
		a.wait(failing, time.Now())
		expect("during a retry", Progress{Lag: time.Minute, Err: down})
		a.end(failing, down)
		time.Sleep(2 * retryWindow)
		expect("after the failed sink has ended", Progress{Lag: 2 * retryWindow})
		a.end(waiting, nil)
		expect("after a success", Progress{})
	})
}
