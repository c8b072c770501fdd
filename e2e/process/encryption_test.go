package process

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// TestEncryptedDisk: what clients write can be read in the files of a node, killed or stopped,
// if and only if it has no key; and the key can be changed.
func TestEncryptedDisk(t *testing.T) {
	t.Parallel()
	const marker = "a text that nobody else may read"
	old, fresh := strings.Repeat("0a", 32)+"\n", strings.Repeat("0b", 32)+"\n"
	for _, encrypted := range []bool{false, true} {
		key := filepath.Join(harness.Dir(t), "key")
		must(t, os.WriteFile(key, []byte(old), 0o600))
		var args []string
		if encrypted {
			args = []string{"--encryption-key-file", key}
		}
		n := harness.Start(t, local.Options{Nodes: 1, Args: args}).Nodes()[0]
		ctx := within(t, 2*time.Minute)
		client := sdk.NodeClient(n, sdk.Once)
		must(t, sdk.CreateTable(ctx, client, "secrets"))
		_, err := client.UpdateTable(ctx, &dynamodb.UpdateTableInput{
			TableName: aws.String("secrets"), SSESpecification: &types.SSESpecification{Enabled: aws.Bool(true)},
		})
		if (err == nil) != encrypted {
			t.Errorf("encrypted: %t: a table that is to be: %v", encrypted, err)
		}
		for key, text := range map[string]string{"small": marker, "large": strings.Repeat(marker, 1000)} {
			_, err := client.PutItem(ctx, &dynamodb.PutItemInput{TableName: aws.String("secrets"), Item: map[string]types.AttributeValue{
				sdk.PK: &types.AttributeValueMemberS{Value: key}, "text": &types.AttributeValueMemberS{Value: text},
			}})
			must(t, err)
		}
		for _, end := range []func() error{n.Process().Kill, func() error { return n.Process().Terminate(ctx) }} {
			must(t, end())
			if got := readable(t, n.Dir, marker); got != !encrypted {
				t.Errorf("encrypted: %t: what was written can be read on the disk: %t", encrypted, got)
			}
			must(t, os.WriteFile(key, []byte(fresh+old), 0o600))
			must(t, n.Restart(ctx))
			must(t, os.WriteFile(key, []byte(fresh), 0o600))
		}
		out, err := client.GetItem(ctx, &dynamodb.GetItemInput{TableName: aws.String("secrets"), Key: map[string]types.AttributeValue{
			sdk.PK: &types.AttributeValueMemberS{Value: "small"},
		}})
		must(t, err)
		if out.Item["text"].(*types.AttributeValueMemberS).Value != marker {
			t.Errorf("read %v", out.Item)
		}
		if encrypted {
			must(t, n.Process().Terminate(ctx))
			must(t, os.WriteFile(key, []byte(old), 0o600))
			must(t, n.Start())
			ended(t, ctx, n, "is encrypted", "it needs the key")
		}
	}
}

// readable reports whether a text is in any file of a directory.
func readable(t *testing.T, dir, text string) (found bool) {
	t.Helper()
	must(t, filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(name)
		found = found || bytes.Contains(b, []byte(text))
		return err
	}))
	return found
}
