// Package destinations tests zero-ETL, triggers and Kinesis destinations with real processes,
// against PostgreSQL, AWS's Lambda runtime interface emulator and kinesalite.
package destinations

import (
	"context"
	"flag"
	"os"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/service/objstore/objstoretest"
)

func TestMain(m *testing.M) {
	// No other test may run with the user's own AWS credentials.
	if os.Getenv(redshiftURLVariable) != "" {
		flag.Parse()
		must.Get(0, flag.Set("test.run", "^TestRedshiftCluster$"))
		os.Exit(m.Run())
	}
	objstoretest.SetDummyCredentials(func(name, value string) { _ = os.Setenv(name, value) })
	os.Exit(harness.Main(m))
}

// patience bounds each wait.
const patience = 2 * time.Minute

func await(t *testing.T, what string, ok func(context.Context) (bool, error)) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	must.Succeed(t, harness.Until(ctx, what, ok))
}

// startRegion starts three nodes with the given flags. The client retries for as long as a
// failover can take.
func startRegion(t *testing.T, flags ...string) (*local.Region, *dynamodb.Client) {
	t.Helper()
	r := harness.Start(t, local.Options{Args: flags}).Regions[0]
	return r, sdk.Client(r, func(o *dynamodb.Options) { o.RetryMaxAttempts = 20 })
}

// killLeader kills the node that leads a table, and returns it for Restart.
func killLeader(t *testing.T, r *local.Region, table string) (leader *local.Node) {
	t.Helper()
	await(t, "a leader of "+table, func(ctx context.Context) (_ bool, err error) {
		leader, err = r.Leader(ctx, table)
		return err == nil && leader != nil, err
	})
	must.Succeed(t, local.Kill(leader))
	return leader
}

// roundtable runs a command of the binary, and returns what it printed.
func roundtable(t *testing.T, args ...string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	p := harness.Run(t, "roundtable "+args[0], args...)
	err := p.Wait(ctx)
	return p.Output(), err
}
