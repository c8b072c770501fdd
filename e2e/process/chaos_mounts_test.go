package process

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/fault"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// SIGKILL stands for every exit without cleanup: a second Ctrl-C, a hangup, a panic.
func TestKilledChaosLeavesNoMounts(t *testing.T) {
	newDisk(t) // skips the test without permission to mount
	dir := harness.Dir(t)
	mounts := func(pid int) (below []string) {
		table, _ := os.ReadFile(fmt.Sprintf("/proc/%d/mounts", pid)) // fails during exec
		for _, field := range strings.Fields(string(table)) {
			if strings.HasPrefix(field, dir+"/") {
				below = append(below, field)
			}
		}
		return below
	}
	p := harness.Run(t, "chaos", "chaos", "--faults", "full-disk", "--seed", "1", "--dir", dir)
	must(t, local.Until(within(t, time.Minute), "the disks to be mounted", func(context.Context) (bool, error) {
		return len(mounts(p.ID())) == len(local.Regions), nil
	}))
	must(t, p.Kill())
	for _, left := range mounts(os.Getpid()) {
		t.Errorf("%s is still mounted", left)
		must(t, (&fault.Disk{Dir: left}).Close())
	}
}
