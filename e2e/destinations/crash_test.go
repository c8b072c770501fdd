package destinations

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/destinations/servers"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl"
)

const (
	ledgerTable = "ledger"
	// pollInterval keeps the long waits cheap.
	pollInterval = 200 * time.Millisecond
)

// Clients write throughout. The faults hit while a SQL transaction is open and the function has a
// backlog.
func TestDestinationsSurviveCrashesAndASplit(t *testing.T) {
	t.Parallel()
	ctx, db, emulator := t.Context(), startDatabase(t), servers.Lambda(t)
	function := startFunctionGate(t, emulator)
	region, client := startRegion(t, "--partitions", "3", "--object-store", "file://"+t.TempDir(), "--lambda-endpoint", function.URL,
		"--warehouse", "reports="+db.url, "--warehouse-password-file", "reports="+db.passwordFile)
	createLedger(t, client, region.Nodes[0])
	writers := startLedgerWriters(t, sdk.Client(region, sdk.Once))
	writers.awaitProgress()
	enablePITR(t, client) // only now, so that no state in the archive is without accounts
	createOnce(t, region.Nodes[0], "integration", ledgerTable, "--to", "reports")
	db.awaitTrue("SELECT to_regclass('ledger') IS NOT NULL")
	reader := startLedgerReader(t, db.URL)

	t.Log("split, and kill the node that runs the integration")
	function.paused.Store(true)
	db.blockRounds()
	writers.awaitProgress()
	must.Succeed(t, harness.Split(ctx, region.Nodes[0], ledgerTable, 5))
	writers.awaitProgress()
	db.awaitBlockedRound()
	must.Succeed(t, local.Kill(integrationRunner(t, region)))
	db.expect("ROLLBACK", "") // the dead node's statement runs, and its transaction then aborts
	db.blockRounds()
	function.paused.Store(false)
	writers.awaitProgress()

	t.Log("kill the other nodes")
	function.paused.Store(true)
	writers.awaitProgress()
	must.Succeed(t, local.Kill(region.Nodes...))
	function.paused.Store(false)
	beforeRestart := writers.transfers.Load()
	must.Succeed(t, local.Restart(ctx, region.Nodes...))

	t.Log("kill PostgreSQL once a node has taken over")
	db.awaitBlockedRound()
	must.Succeed(t, db.Kill())
	db.restart()
	await(t, "SQL to show a transaction from after the restart", func(ctx context.Context) (bool, error) {
		sleep(ctx, pollInterval)
		return reader.transfer.Load() > beforeRestart+1, nil
	})

	acknowledged := writers.finish()
	expectCopyEqualsScan(db, client)
	expectDelivered(t, emulator, acknowledged)
}

// createLedger creates the table with a trigger.
func createLedger(t *testing.T, c *dynamodb.Client, node *local.Node) {
	_, err := c.CreateTable(t.Context(), &dynamodb.CreateTableInput{
		TableName: aws.String(ledgerTable), BillingMode: types.BillingModePayPerRequest,
		AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String(sdk.PK), AttributeType: "S"}},
		KeySchema:            []types.KeySchemaElement{{AttributeName: aws.String(sdk.PK), KeyType: "HASH"}},
		StreamSpecification:  &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: "NEW_IMAGE"},
	})
	if sdk.Code(err) != "ResourceInUseException" { // the SDK may have repeated it
		must.Succeed(t, err)
	}
	must.Succeed(t, sdk.AwaitActive(t.Context(), c, ledgerTable, 0))
	createOnce(t, node, "trigger", "--function", servers.FunctionName, "--starting-position", "TRIM_HORIZON")
}

func enablePITR(t *testing.T, c *dynamodb.Client) {
	await(t, "PITR to be enabled", func(ctx context.Context) (bool, error) {
		_, err := c.UpdateContinuousBackups(ctx, &dynamodb.UpdateContinuousBackupsInput{
			TableName:                        aws.String(ledgerTable),
			PointInTimeRecoverySpecification: &types.PointInTimeRecoverySpecification{PointInTimeRecoveryEnabled: aws.Bool(true)},
		})
		return err == nil, err
	})
}

// createOnce creates the ledger's trigger or integration. It retries, since the node may not yet
// know the table's settings or the cluster version.
func createOnce(t *testing.T, node *local.Node, kind string, args ...string) {
	t.Helper()
	await(t, "the "+kind+" to be created", func(context.Context) (bool, error) {
		out, err := roundtable(t, slices.Concat([]string{kind, "create", "--table", ledgerTable, "--endpoint", node.Operations}, args)...)
		return err == nil || strings.Contains(out, "already exists"), fmt.Errorf("%v: %s", err, out)
	})
}

func integrationRunner(t *testing.T, r *local.Region) *local.Node {
	t.Helper()
	i := -1
	await(t, "a node to run the integration", func(ctx context.Context) (bool, error) {
		d, err := operations.Get[zeroetl.Description]("/integrations/%s", ledgerTable).Send(ctx, r.Nodes[0].Operations)
		i = slices.IndexFunc(r.Nodes, func(n *local.Node) bool { return string(n.ID) == string(d.Node) })
		return i >= 0, err
	})
	return r.Nodes[i]
}

// blockRounds stops the integration's next transaction at its first write to the target, until the
// connection's own transaction ends. Readers are not blocked.
func (db *database) blockRounds() { db.expect("BEGIN; LOCK TABLE ledger IN SHARE MODE", "") }

func (db *database) awaitBlockedRound() {
	db.t.Helper()
	db.awaitTrue("SELECT count(*) > 0 FROM pg_locks WHERE relation = 'ledger'::regclass AND NOT granted")
}

func (db *database) awaitTrue(sql string) {
	db.t.Helper()
	await(db.t, sql, func(ctx context.Context) (bool, error) {
		sleep(ctx, pollInterval)
		result, err := db.query(sql)
		return result == "t", err
	})
}

// restart starts the server after Kill, and reconnects.
func (db *database) restart() {
	db.t.Helper()
	_ = db.conn.Close(db.t.Context())
	must.Succeed(db.t, db.Start(db.t.Context()))
	conn, err := pgconn.Connect(db.t.Context(), db.URL)
	must.Succeed(db.t, err)
	db.conn = conn
}

// functionGate passes one invocation at a time to the emulator, which cannot run more. While it is
// paused invocations wait, and those of a killed node never arrive.
type functionGate struct {
	*httptest.Server
	paused atomic.Bool
}

func startFunctionGate(t *testing.T, emulator *servers.LambdaServer) *functionGate {
	target, err := url.Parse(emulator.Endpoint)
	must.Succeed(t, err)
	g, proxy := &functionGate{}, httputil.NewSingleHostReverseProxy(target)
	var running sync.Mutex
	g.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		event, err := io.ReadAll(r.Body)
		for g.paused.Load() && sleep(r.Context(), pollInterval) {
		}
		running.Lock()
		defer running.Unlock()
		if err != nil || r.Context().Err() != nil {
			panic(http.ErrAbortHandler)
		}
		// The lock must be held until the emulator is done, even if the node is gone by then.
		r = r.WithContext(t.Context())
		r.Body = io.NopCloser(bytes.NewReader(event))
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(g.Close)
	return g
}

// expectCopyEqualsScan waits until the warehouse has exactly the table's items.
func expectCopyEqualsScan(db *database, c *dynamodb.Client) {
	want := map[string]map[string]any{}
	for pages := dynamodb.NewScanPaginator(c, &dynamodb.ScanInput{TableName: aws.String(ledgerTable), ConsistentRead: aws.Bool(true)}); pages.HasMorePages(); {
		page, err := pages.NextPage(db.t.Context())
		must.Succeed(db.t, err)
		for _, item := range page.Items {
			plain := map[string]any{}
			for name, value := range item {
				switch v := value.(type) {
				case *types.AttributeValueMemberS:
					plain[name] = v.Value
				case *types.AttributeValueMemberN:
					plain[name] = json.Number(v.Value)
				}
			}
			want[plain[sdk.PK].(string)] = plain
		}
	}
	await(db.t, "SQL to equal a Scan", func(ctx context.Context) (bool, error) {
		sleep(ctx, pollInterval)
		text, err := db.query("SELECT json_build_object('Rows', count(*), 'Items', json_object_agg(pk, item)) FROM ledger_json")
		must.Succeed(db.t, err)
		var got struct {
			Rows  int
			Items map[string]map[string]any
		}
		decoder := json.NewDecoder(strings.NewReader(text))
		decoder.UseNumber()
		must.Succeed(db.t, decoder.Decode(&got))
		diff := cmp.Diff(want, got.Items)
		return got.Rows == len(want) && diff == "", fmt.Errorf("%d rows for %d items (-Scan +SQL):\n%s", got.Rows, len(want), diff)
	})
}

// expectDelivered waits until the first deliveries of each item's records are exactly its changes.
func expectDelivered(t *testing.T, emulator *servers.LambdaServer, want map[string][]string) {
	await(t, "the function to see every change in order", func(context.Context) (bool, error) {
		handled, err := emulator.Handled()
		must.Succeed(t, err)
		got, seen := map[string][]string{}, map[string]bool{}
		for _, h := range handled {
			if seen[h.Record.EventID] {
				continue
			}
			seen[h.Record.EventID] = true
			key, change := h.Record.Change.Keys[sdk.PK].String(), h.Record.EventName
			if version, ok := h.Record.Change.NewImage["version"]; ok {
				change += " " + version.Number()
			}
			got[key] = append(got[key], change)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			return false, fmt.Errorf("(-acknowledged +delivered):\n%s", diff)
		}
		t.Logf("%d changes of %d items, and %d duplicates", len(seen), len(want), len(handled)-len(seen))
		return true, nil
	})
}
