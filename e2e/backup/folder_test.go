package backup

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
)

// The secrets are random bytes, which compression leaves as they are. The run without a key shows
// that the search finds them.
func TestArchiveIsEncryptedWithTheDisks(t *testing.T) {
	t.Parallel()
	for _, encrypted := range []bool{false, true} {
		t.Run(fmt.Sprint("encrypted=", encrypted), func(t *testing.T) {
			store, keyFile := t.TempDir(), filepath.Join(t.TempDir(), "key")
			flags := []string{"--object-store", "file://" + store}
			if encrypted {
				must.Succeed(t, os.WriteFile(keyFile, []byte(strings.Repeat("0a", 32)+"\n"), 0o600))
				flags = append(flags, "--encryption-key-file", keyFile)
			}
			r := harness.Start(t, local.Options{Nodes: 1, Args: flags}).Regions[0]
			c, scanned := newClient(t, r), randomItem("customer-scanned", 100<<10)
			items := contents{"customer-scanned": scanned}
			c.create("orders", items)
			c.enablePITR("orders")
			c.backUpAndRestore("orders", items)
			awaitHealthy(t, r)
			journaled := randomItem("customer-journaled", 100<<10)
			c.put("orders", contents{"customer-journaled": journaled})
			must.Succeed(t, sdk.DropTable(t.Context(), []*local.Region{r}, "orders")) // archives the last write

			archive := readAll(t, store)
			for name, it := range map[string]item{"a snapshot": scanned, "the journal": journaled} {
				secret := it["data"].(*types.AttributeValueMemberB).Value[1000:1032]
				if readable := bytes.Contains(archive, secret); readable == encrypted {
					t.Errorf("the item from %s is readable: %t", name, readable)
				}
			}
			if encrypted && bytes.Contains(archive, []byte("customer-")) {
				t.Error("an item's key is readable")
			}
		})
	}
}

// readAll joins the names and contents of the files under dir.
func readAll(t *testing.T, dir string) (all []byte) {
	t.Helper()
	must.Succeed(t, filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
		var data []byte
		if err == nil && !d.IsDir() {
			data, err = os.ReadFile(name)
		}
		if os.IsNotExist(err) { // the node is still running
			return nil
		}
		all = append(append(all, name...), data...)
		return err
	}))
	return all
}

func TestDevNeedsNoSetup(t *testing.T) {
	t.Parallel()
	for _, inMemory := range []bool{false, true} {
		t.Run(fmt.Sprint("in-memory=", inMemory), func(t *testing.T) {
			port, storage := fmt.Sprint(harness.ClaimPorts(t).Next(t)), "--data="+t.TempDir()
			if inMemory {
				storage = "--in-memory"
			}
			p := harness.Run(t, "dev", "dev", "--port", port, storage)
			await(t, "dev to start", func(context.Context) (bool, error) { return strings.Contains(p.Output(), "is ready"), nil })
			r := &local.Region{Name: "us-east-1", Endpoint: "http://127.0.0.1:" + port}
			s, err := operations.Status(t.Context(), r.Endpoint)
			must.Succeed(t, err)
			folder := strings.TrimPrefix(s.ObjectStore["dev"].URL, "file://")
			if _, err := os.Stat(folder); !os.IsNotExist(err) {
				t.Errorf("%q exists before it is used: %v", folder, err)
			}

			c, items := newClient(t, r), randomItems(30, 100)
			c.create("orders", items)
			c.backUpAndRestore("orders", items)
			c.enablePITR("orders")
			c.exportAndImport("orders", types.ExportFormatDynamodbJson, items)

			must.Succeed(t, p.Terminate(t.Context()))
			if _, err := os.Stat(folder); os.IsNotExist(err) != inMemory {
				t.Errorf("%s after the exit: %v", folder, err)
			}
		})
	}
}
