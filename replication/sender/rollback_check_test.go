package sender

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/storage/command"
)

func TestRemember(t *testing.T) {
	states := ""
	for i := range 6 {
		states = remember(states, sampledState{key: fmt.Sprint("k", i), version: at(int64(i+1), "amber")}, false)
	}
	states = remember(states, sampledState{key: "k4", version: at(9, "birch"), live: true}, false)
	states = remember(states, sampledState{key: strings.Repeat("k", maxSampleKey+1), version: at(10, "amber")}, false)
	states = remember(states, sampledState{}, false)
	found := map[string]int64{}
	for _, h := range decodeSamples(states) {
		found[h.key] = h.version.Time.Millis()
	}
	if len(found) != maxSamples || found["k4"] != 9 || found["k5"] != 6 {
		t.Errorf("remembered are %v", found)
	}
	for n := range len(states) { // truncation at any offset is tolerated
		decodeSamples(states[:n])
	}
}

// Each new connection triggers a rollback check, and a lost state restarts the backfill.
func TestRollbackCheck(t *testing.T) {
	shipping(t, func(f *fixture) {
		f.put("scanned", "v")
	}, func(f *fixture) {
		f.link.acknowledge()
		f.put("shipped", "v")
		f.link.acknowledge()
		f.merge("made there", at(time.Now().UnixMilli(), "birch"))
		f.merge("cedar's", at(time.Now().UnixMilli(), "cedar"))
		f.link.acknowledge()
		f.link.reconnect(0)
		synctest.Wait()
		asked := f.link.recalled[len(f.link.recalled)-1]
		keys := ""
		for _, st := range asked {
			keys += string(st.Item)
		}
		if len(asked) != 3 || !strings.Contains(keys, "scanned") || !strings.Contains(keys, "shipped") || !strings.Contains(keys, "made there") {
			f.t.Errorf("asked for %q", keys)
		}
		if f.forgot != 0 || len(f.link.acknowledge()) != 0 {
			f.t.Error("a region that has everything is filled again")
		}
		f.link.reconnect(1)
		states := f.link.acknowledge()
		if f.forgot != 1 || len(states) != 4 {
			f.t.Errorf("the loss was reported %d times, and %d states were shipped", f.forgot, len(states))
		}
		if st := f.sender.Status(); st.Phase != Feed || !st.CaughtUp {
			f.t.Errorf("after that: %+v", st)
		}
	})
}

// The rollback check covers states sent by a previous leader.
func TestRollbackCheckAfterRestart(t *testing.T) {
	shipping(t, nil, func(f *fixture) {
		f.link.acknowledge()
		f.put("shipped", "v")
		f.link.acknowledge()
		f.sender.Stop(true)
		f.sender.Wait()
		f.link.missing = 1
		f.start()
		synctest.Wait()
		if f.forgot != 1 {
			f.t.Errorf("the loss was reported %d times", f.forgot)
		}
	})
}

// reported counts the rollbacks that the sender reports.
func (f *fixture) reported(context.Context) error {
	f.forgot++
	return nil
}

// A backfill brings tombstones that are new here, but that their region may collect at any time.
func TestTombstoneFromBeforeJoiningIsNotRecalled(t *testing.T) {
	shipping(t, nil, func(f *fixture) {
		f.link.acknowledge()
		key, _ := f.key("deleted long ago")
		f.do(&command.Command{Kind: command.Merge, Key: key, Version: at(1, "birch")})
		f.link.acknowledge()
		f.link.reconnect(1)
		synctest.Wait()
		if f.forgot != 0 {
			f.t.Error("the region was declared rolled back")
		}
	})
}
