package harness

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/region/admin"
)

// TableCommand runs `roundtable table` of the binary under test against a node, and returns its output.
func TableCommand(ctx context.Context, n *local.Node, args ...string) ([]byte, error) {
	args = slices.Concat([]string{"table"}, args, []string{"--endpoint", "http://" + n.Operations})
	out, err := exec.CommandContext(ctx, os.Getenv(binaryVariable), args...).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("roundtable %v: %w\n%s", args, err, out)
	}
	return out, nil
}

// Partitions returns what `roundtable table partitions` lists.
func Partitions(ctx context.Context, n *local.Node, table string) (list admin.PartitionList, _ error) {
	out, err := TableCommand(ctx, n, "partitions", table, "--json")
	if err != nil {
		return list, err
	}
	err = json.Unmarshal(out, &list)
	return list, err
}

// Split runs `roundtable table split`, and checks that the table then has that many partitions. A split is
// canceled if a node stalls, as it may on a busy machine, so the command gets three attempts.
func Split(ctx context.Context, n *local.Node, table string, partitions int) error {
	var out []byte
	var err error
	for range 3 {
		out, err = TableCommand(ctx, n, "split", table, "--partitions", fmt.Sprint(partitions))
		if err == nil || !strings.Contains(err.Error(), "was canceled") {
			break
		}
	}
	if err != nil {
		return err
	}
	list, err := Partitions(ctx, n, table)
	if err == nil && len(list.Partitions) != partitions {
		return fmt.Errorf("%s has %d partitions instead of %d after:\n%s", table, len(list.Partitions), partitions, out)
	}
	return err
}
