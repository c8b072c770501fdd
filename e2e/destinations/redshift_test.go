package destinations

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/destinations/servers"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl/sqldb"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func TestRedshiftStandIn(t *testing.T) {
	t.Parallel()
	s := startStandIn(t)
	cluster := exec.CommandContext(t.Context(), os.Args[0], "-test.v")
	cluster.Env = append(os.Environ(), redshiftURLVariable+"="+s.stagingURL, "PGPASSWORD="+s.Password)
	if out, err := cluster.CombinedOutput(); err != nil || bytes.Count(out, []byte("--- PASS: TestRedshiftCluster/")) != 4 {
		t.Fatalf("%v\n%s", err, out)
	}
	s.expect("SELECT tablename FROM pg_tables WHERE schemaname = 'public'", "")
	// For each kind of key, two loads and the one large round use COPY. The repeated batch does not.
	if copies, files := len(s.sent("COPY")), s.bucket.keys(); copies != 6 || len(files) > 0 {
		t.Errorf("ran COPY %d times, and left %v", copies, files)
	}
	testCopyExactlyOnce(t, s)
	testStatementsParse(t, s.sent(""))
}

// testCopyExactlyOnce interrupts a batch and a round at each of their statements.
func testCopyExactlyOnce(t *testing.T, s *standIn) {
	ctx, endpoint := t.Context(), must.Get(sqldb.ParseEndpoint(s.stagingURL))
	endpoint.PasswordFile = s.passwordFile
	table := must.Get(sqldb.NewTable("ia", "public", "orders", &schema.Table{
		Partition: schema.KeyAttribute{Name: "pk", Kind: item.S}, Sort: &schema.KeyAttribute{Name: "sk", Kind: item.N},
	}))
	c := connectCopy(t, endpoint, table)
	must.Succeed(t, c.Claim(ctx))
	var many []string
	for i := range 1000 {
		many = append(many, orderItem(fmt.Sprint(i), 1))
	}
	// interrupt repeats an operation, cutting it one statement later each time, until its COMMIT has run.
	interrupt := func(operation func(tableCopy) error) {
		var committed atomic.Bool
		for cut := int64(1); !committed.Load(); cut++ {
			var n atomic.Int64
			s.intercept(func(sql string) verdict {
				if n.Add(1) != cut {
					return pass
				}
				committed.Store(sql == "COMMIT")
				return cutAfter
			})
			attempt := connectCopy(t, endpoint, table)
			if err := operation(attempt); err == nil || len(s.bucket.keys()) > 0 {
				t.Fatalf("cut at statement %d: %v, with the files %v", cut, err, s.bucket.keys())
			}
		}
		s.intercept(nil)
	}
	state := c.stage()
	stage := func(c tableCopy) error {
		return c.Stage(ctx, sqldb.Batch{Load: state.Load, Number: 1}, c.changes(many[:10]...))
	}
	interrupt(stage)
	must.Succeed(t, stage(c))
	must.Succeed(t, c.publish(state, 10))

	state = c.state()
	apply := func(c tableCopy) error {
		_, err := c.Apply(ctx, state, state.Watermark+1, c.stream(nil, many...))
		return err
	}
	// beforeCopy runs a round whose files are tampered with.
	beforeCopy := func(tamper func(key string)) error {
		s.intercept(func(sql string) verdict {
			if strings.HasPrefix(sql, "COPY") {
				tamper(s.bucket.keys()[0])
			}
			return pass
		})
		defer s.intercept(nil)
		return apply(c)
	}
	if err := beforeCopy(func(key string) { s.bucket.set(key, nil) }); err == nil || !strings.Contains(err.Error(), "COPY failed") {
		t.Fatalf("with a missing file: %v", err)
	}
	interrupt(apply)
	c.refused(apply(c), sqldb.ErrConflict) // as for a deposed runner
	const totals = "SELECT count(*), count(DISTINCT pk), max(rows_written) FROM orders, orders_sync"
	s.expect(totals, "1000|1000|1010")

	state = c.state()
	must.Succeed(t, beforeCopy(func(key string) { s.bucket.set(key+".foreign", s.bucket.get(key)) }))
	s.expect(totals, "1000|1000|2010")
}

// variable matches what differs between statements of the same form.
var variable = regexp.MustCompile(`\$\d+|FROM_HEX\('[0-9a-f]+'\)|[a-zA-Z2-7]{26,}`)

// testStatementsParse checks each form of statement with sqlfluff's Redshift dialect.
func testStatementsParse(t *testing.T, sent []string) {
	var forms []string
	for _, sql := range sent {
		sql = variable.ReplaceAllStringFunc(sql, func(text string) string {
			switch {
			case text[0] == '$':
				return "$1"
			case strings.HasPrefix(text, "FROM_HEX("):
				return "FROM_HEX('00')"
			}
			return "id"
		})
		forms = append(forms, strings.Join(slices.Compact(strings.Split(sql, "), (")), "), ("))
	}
	forms = slices.Compact(slices.Sorted(slices.Values(forms)))
	wrong := [][2]string{
		{"COPY t FROM 's3://b/k' IAM_ROLE default MANIFST", "unparsable"},
		{"LOCK TABLE t IN EXCLUSIVE MODE", "unparsable"},
		{"INSERT INTO t VALUES (1) ON CONFLICT DO NOTHING", "unparsable"},
		{"ALTER AGGREGATE a (any words) RENAME TO b", "without parsing"},
	}
	all := slices.Clone(forms)
	for _, w := range wrong {
		all = append(all, w[0])
	}
	parser := exec.CommandContext(t.Context(), servers.SQLFluffPython(t), "parse_redshift.py")
	parser.Stdin, parser.Stderr = bytes.NewReader(must.Get(json.Marshal(all))), os.Stderr
	out, err := parser.Output()
	must.Succeed(t, err)
	var faults []string
	must.Succeed(t, json.Unmarshal(out, &faults))
	for i, sql := range forms {
		if faults[i] != "" {
			t.Errorf("%s\n%s", sql, faults[i])
		}
	}
	for i, w := range wrong {
		if got := faults[len(forms)+i]; !strings.Contains(got, w[1]) {
			t.Errorf("%s: the parser says %q, want %q", w[0], got, w[1])
		}
	}
}

func TestRedshiftNodeKilledDuringCopy(t *testing.T) {
	t.Parallel()
	s := startStandIn(t)
	region := harness.Start(t, local.Options{Nodes: 1, Args: []string{
		"--object-store", "file://" + t.TempDir(), "--warehouse-password-file", "lake=" + s.passwordFile + ",typo=" + s.passwordFile,
		"--warehouse", "lake=" + s.stagingURL, "--warehouse", "typo=" + strings.Replace(s.stagingURL, "s3://"+standInBucket, "s3://absent", 1),
	}}).Regions[0]
	client, node, table := sdk.Client(region), region.Nodes[0], aws.String("Orders")
	integration := func(want string, args ...string) {
		t.Helper()
		await(t, fmt.Sprint(args, " to print ", want), func(context.Context) (bool, error) {
			out, _ := roundtable(t, slices.Concat([]string{"integration"}, args, []string{"--endpoint", node.Operations})...)
			if strings.Contains(out, want) {
				return true, nil
			}
			return false, fmt.Errorf("it printed %s", out)
		})
	}
	_, err := client.CreateTable(t.Context(), &dynamodb.CreateTableInput{
		TableName: table, BillingMode: types.BillingModePayPerRequest,
		AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String("pk"), AttributeType: types.ScalarAttributeTypeN}},
		KeySchema:            []types.KeySchemaElement{{AttributeName: aws.String("pk"), KeyType: types.KeyTypeHash}},
	})
	must.Succeed(t, err)
	for i := range 10 {
		await(t, "a write", func(ctx context.Context) (bool, error) {
			_, err := client.PutItem(ctx, &dynamodb.PutItemInput{TableName: table, Item: map[string]types.AttributeValue{"pk": &types.AttributeValueMemberN{Value: fmt.Sprint(i)}}})
			return err == nil, err
		})
	}
	await(t, "PITR", func(ctx context.Context) (bool, error) {
		_, err := client.UpdateContinuousBackups(ctx, &dynamodb.UpdateContinuousBackupsInput{
			TableName: table, PointInTimeRecoverySpecification: &types.PointInTimeRecoverySpecification{PointInTimeRecoveryEnabled: aws.Bool(true)},
		})
		return err == nil, err
	})
	integration("bucket does not exist", "create", "orders", "--table", *table, "--to", "typo")

	// The batch commits, but the node dies before it hears of that, stores its checkpoint or deletes its files.
	var copied, killed atomic.Bool
	s.intercept(func(sql string) verdict {
		if strings.HasPrefix(sql, "COPY") {
			copied.Store(true)
		} else if sql == "COMMIT" && copied.Load() && !killed.Load() {
			if err := local.Kill(node); err != nil {
				t.Error(err)
			}
			killed.Store(true)
		}
		return pass
	})
	integration("every 15 min", "create", "orders", "--table", *table, "--to", "lake")
	await(t, "the kill", func(context.Context) (bool, error) { return killed.Load(), nil })
	left := s.bucket.keys()
	if len(left) != 2 {
		t.Fatalf("the node left %v", left)
	}
	must.Succeed(t, local.Restart(t.Context(), node))
	integration("ACTIVE", "list")
	s.expect("SELECT count(*), sum(pk)::int FROM orders", "10|45")
	if copies, files := len(s.sent("COPY")), s.bucket.keys(); copies != 1 || len(files) > 0 {
		t.Errorf("ran COPY %d times, and left %v", copies, files)
	}

	integration("whole minutes", "update", "orders", "--refresh-interval", "90s")
	integration("every 60 min", "update", "orders", "--refresh-interval", "1h")
	integration("every 60 min", "describe", "orders")
	s.bucket.set(left[0], []byte("of another crash"))
	s.bucket.set("staged/foreign", []byte("of a user"))
	integration("dropped", "delete", "orders", "--drop-table")
	if files := s.bucket.keys(); !slices.Equal(files, []string{"staged/foreign"}) {
		t.Errorf("after the deletion, the bucket has %v", files)
	}
}
