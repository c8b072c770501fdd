package process_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage/seal"
)

var regionOfThree = map[string][]string{"eu": {"a", "b", "c"}}

func TestNodesCompareCredentials(t *testing.T) {
	dir := t.TempDir()
	write := func(node, secret string) {
		text := fmt.Sprintf("# node %s\n[app]\naws_access_key_id = key\naws_secret_access_key = %s\n", node, secret)
		if err := os.WriteFile(filepath.Join(dir, node), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("a", "revoked")
	write("b", "secret")
	write("c", "secret")
	configure := func(c *process.Config) { c.Credentials = filepath.Join(dir, string(c.Node.ID)) }
	processtest.Run(t, processtest.Options{Names: regionOfThree, Configure: configure}, func(t *testing.T, d *processtest.Deployment) {
		for _, name := range regionOfThree["eu"] {
			awaitProblems(t, d, name, "node a differs from node b in the setting credentials")
		}
		awaitSeries(t, d, regionOfThree["eu"], `code="settings_differ",kind="credentials",node_id="a"`)
		if status, err := json.Marshal(d.At("a").Status(t.Context())); err != nil || strings.Contains(string(status), `"credentials":`) {
			t.Errorf("the status shows the digest: %s, %v", status, err)
		}
		write("a", "secret")
		if err := d.At("a").Reload(); err != nil {
			t.Fatal(err)
		}
		awaitProblems(t, d, "c", "")
	})
}

func TestNodesCompareKeysAndSettings(t *testing.T) {
	old, current := seal.Key{1}, seal.Key{2}
	keys := func(of ...[]seal.Key) func(*process.Config) {
		return func(c *process.Config) { c.Node.Keys = of[c.Node.ID[0]-'a'] }
	}
	for name, tc := range map[string]struct {
		configure func(*process.Config)
		want      string
	}{
		"another key":     {keys([]seal.Key{old}, []seal.Key{old}, []seal.Key{current}), "node c differs from node a in the setting encryption-key"},
		"no key":          {keys([]seal.Key{old}, nil, []seal.Key{old}), "node b differs from node a in the setting encryption-key"},
		"a rotation":      {keys([]seal.Key{current, old}, []seal.Key{old}, []seal.Key{old}), ""},
		"a missed node":   {keys([]seal.Key{current, old}, []seal.Key{current}, []seal.Key{old}), "node c differs from node b in the setting encryption-key"},
		"another setting": {func(c *process.Config) { c.PartitionedIndexes = c.Node.ID == "b" }, "node b differs from node a in the setting partitioned-indexes"},
		"no object store": {func(c *process.Config) { c.Node.Keys, c.ObjectStore = []seal.Key{{c.Node.ID[0]}}, objstore.Config{} }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			processtest.Run(t, processtest.Options{Names: regionOfThree, Configure: tc.configure}, func(t *testing.T, d *processtest.Deployment) {
				awaitProblems(t, d, "a", tc.want)
			})
		})
	}
}

func TestSafeToStopAsksTheNode(t *testing.T) {
	var next atomic.Value
	next.Store("starts")
	configure := func(c *process.Config) {
		id := c.Node.ID
		c.RemoteOperators = true
		c.CheckNextStart = func(string) error {
			switch {
			case id != "b":
			case next.Load() == "fails":
				return errors.New("hunter2 is not a key")
			case next.Load() == "hangs":
				time.Sleep(10 * time.Second)
			}
			return nil
		}
	}
	processtest.Run(t, processtest.Options{Names: regionOfThree, Configure: configure}, func(t *testing.T, d *processtest.Deployment) {
		awaitProblems(t, d, "a", "")
		expect := func(at, node string, want hosted.Verdict, reason string) {
			t.Helper()
			response, err := d.HTTP.Get(d.At(at).OperationsURL + "/nodes/" + node + "/safe-to-stop")
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			var r hosted.StopReport
			err = json.NewDecoder(response.Body).Decode(&r)
			if err != nil || r.Verdict != want || !strings.Contains(r.NextStart, reason) || strings.Contains(r.NextStart, "hunter2") {
				t.Errorf("%s says of %s, whose next start %s: %+v, %v", at, node, next.Load(), r, err)
			}
		}
		for _, at := range []string{"a", "b"} {
			next.Store("starts")
			expect(at, "b", hosted.Safe, "")
			next.Store("fails")
			expect(at, "b", hosted.Unsafe, "its log has the error")
			expect(at, "c", hosted.Safe, "")
			next.Store("hangs")
			expect(at, "b", hosted.Unknown, "could not be checked")
			time.Sleep(time.Minute)
		}
		d.Stop("b")
		time.Sleep(15 * time.Second)
		expect("a", "b", hosted.Safe, "")
	})
}
