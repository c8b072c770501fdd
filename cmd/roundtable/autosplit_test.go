package main

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/balance/split"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
)

func TestPartitionBytesFlag(t *testing.T) {
	const refused = 0
	for value, want := range map[string]int64{
		"10GB": 10e9, "20GiB": 20 << 30, "1.5 GB": 1.5e9, "1000000": 1e6, "500M": 500e6, "0": -1,
		"": refused, "10": refused, "999kB": refused, "0.1": refused, "-1": refused, "1,5GB": refused, "10Gb": refused,
		"ten": refused, "1e10": refused, "9999999TB": refused,
	} {
		var s splitSettings
		flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
		s.flags(flags)
		err := flags.Set("partition-bytes", value)
		switch got := s.config().PartitionBytes; {
		case want == refused && (err == nil || got != split.DefaultPartitionBytes):
			t.Errorf("%q was accepted as %d", value, got)
		case want != refused && (err != nil || got != want):
			t.Errorf("%q = %d, %v; want %d", value, got, err, want)
		}
	}
}

func TestStatusShowsSplitsAndHotKeys(t *testing.T) {
	now := time.Unix(1000, 0)
	var out strings.Builder
	s := regionstatus.Status{
		Splits:  []regionstatus.SplitStatus{{Table: "t", Group: 2, Children: [2]cluster.GroupID{5, 6}, Reason: catalog.SplitSize, Began: now.Add(-time.Minute)}},
		HotKeys: []status.HotKey{{Table: "t", Group: 4, Hash: "0123456789abcdef", Share: 0.9, Reason: catalog.SplitLoad, Isolated: true}},
	}
	showSplits(&out, s, now)
	for _, want := range []string{
		"t\tg2\tg5 g6\tsize\t1m0s\n",
		"t\tg4\t0123456789abcdef\t90%\tload\tyes\n",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the status lacks %q:\n%s", want, &out)
		}
	}
}

// The process uses a quarter of a core.
func TestCPUUsage(t *testing.T) {
	for name, test := range map[string]struct {
		files       map[string]string
		machineBusy int
		want        float64
	}{
		"no files":     {nil, 0, 0.25 / float64(runtime.NumCPU())},
		"busy machine": {nil, 90, 0.9},
		"cgroup v2": {map[string]string{
			"proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/b/cpu.max": "max 100000\n", "sys/fs/cgroup/a/cpu.max": "50000 100000\n",
		}, 10, 0.5},
		"cgroup v1 in a container": {map[string]string{
			"proc/self/cgroup":                   "3:cpu,cpuacct:/docker/1\n",
			"sys/fs/cgroup/cpu/cpu.cfs_quota_us": "25000\n", "sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000\n",
		}, 10, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			root, start := fstest.MapFS{"proc/stat": {Data: []byte("cpu  0 0 0 0 0 0 0 0 0 0\n")}}, time.Now()
			for file, text := range test.files {
				root[file] = &fstest.MapFile{Data: []byte(text)}
			}
			m := &cpuMeter{root: root, used: func() time.Duration { return time.Since(start) / 4 }}
			if got := m.Usage(); got != 0 {
				t.Errorf("%s: first usage = %v, want unknown", name, got)
			}
			time.Sleep(4 * time.Second)
			root["proc/stat"].Data = fmt.Appendf(nil, "cpu  %d 0 0 %d 5 0 0 0 0 0\n", test.machineBusy, 95-test.machineBusy)
			if got, again := m.Usage(), m.Usage(); got != test.want || again != got {
				t.Errorf("%s: usage = %v and then %v, want %v", name, got, again, test.want)
			}
		})
	}
}
