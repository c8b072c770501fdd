package process

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// Bootstrap, elections and the loss of a node produce the records that name other
// nodes, including those of the Raft library.
func TestJSONLogsHaveUniqueKeys(t *testing.T) {
	t.Parallel()
	r := harness.Start(t, local.Options{Args: []string{"--log-format", "json", "--log-level", "debug"}}).Regions[0]
	ctx := within(t, 2*time.Minute)
	must(t, sdk.CreateTable(ctx, sdk.Client(r), "logged"))
	must(t, r.Nodes[2].Process().Kill())
	must(t, heard(ctx, "cannot reach a node", r.Nodes[:2]...))
	must(t, heard(ctx, `"remote_peer":`, r.Nodes...))
	for _, n := range r.Nodes {
		for line := range strings.Lines(n.Process().Output()) {
			// The last line may be incomplete.
			if err := checkLogRecord(line); err != nil && strings.HasSuffix(line, "\n") {
				t.Errorf("%s: %v: %s", n.Name(), err, line)
			}
		}
	}
}

// checkLogRecord reads tokens, because json.Unmarshal hides repeated keys.
func checkLogRecord(line string) error {
	d := json.NewDecoder(strings.NewReader(line))
	if _, err := d.Token(); err != nil {
		return err
	}
	seen := map[string]bool{}
	for d.More() {
		token, err := d.Token()
		if err != nil {
			return err
		}
		// The suffix means that the handler had to rename what a call site repeated.
		key := strings.TrimSuffix(fmt.Sprint(token), "_2")
		if seen[key] {
			return fmt.Errorf("repeated key %q", key)
		}
		seen[key] = true
		if err := d.Decode(new(json.RawMessage)); err != nil {
			return err
		}
	}
	for _, key := range []string{"time", "level", "msg"} {
		if !seen[key] {
			return fmt.Errorf("missing key %q", key)
		}
	}
	return nil
}
