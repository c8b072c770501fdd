package datadir

import (
	"testing"
	"testing/fstest"
)

func TestOnlyTheSameDirectoryUsesStoredSeeds(t *testing.T) {
	type start struct{ dir, boot, address, assigned, link string }
	fingerprints := func(s start) []string {
		return Fingerprints(fstest.MapFS{
			"proc/sys/kernel/random/boot_id":      {Data: []byte(s.boot)},
			"sys/class/net/eth0/address":          {Data: []byte(s.address + "\n")},
			"sys/class/net/eth0/addr_assign_type": {Data: []byte(s.assigned + "\n")},
			"sys/class/net/eth0/" + s.link:        {},
		}, s.dir)
	}
	dir := t.TempDir()
	machine, container := start{dir, "1", "aa", "0", "device"}, start{dir, "1", "aa", "0", "virtual"}
	for name, c := range map[string]struct {
		before, after start
		want          bool
	}{
		"reboot":                    {machine, start{dir, "2", "aa", "0", "device"}, true},
		"new container":             {container, start{dir, "1", "bb", "0", "virtual"}, true},
		"copied directory":          {machine, start{t.TempDir(), "1", "aa", "0", "device"}, false},
		"cloned machine":            {machine, start{dir, "2", "bb", "0", "device"}, false},
		"configured address":        {machine, start{dir, "2", "aa", "3", "device"}, false},
		"container on another host": {container, start{dir, "2", "aa", "0", "virtual"}, false},
	} {
		seeds := Seeds{Addresses: []string{"b:7946"}, RegionID: "id", Fingerprints: fingerprints(c.before)}
		if got := seeds.For("id", fingerprints(c.after)); (got != nil) != c.want {
			t.Errorf("%s: got %v", name, got)
		}
		if got := seeds.For("detached", fingerprints(c.after)); got != nil {
			t.Errorf("%s: another region got %v", name, got)
		}
	}
}
