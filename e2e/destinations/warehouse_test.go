package destinations

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/destinations/servers"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
)

// database is a PostgreSQL server with a user's connection to it.
type database struct {
	*servers.PostgresServer
	t    *testing.T
	conn *pgconn.PgConn
	// url has no password.
	url, passwordFile string
}

func startDatabase(t *testing.T) *database {
	t.Helper()
	db := &database{PostgresServer: servers.Postgres(t), t: t, passwordFile: filepath.Join(t.TempDir(), "password")}
	db.url = strings.Replace(db.URL, ":"+db.Password, "", 1)
	must.Succeed(t, os.WriteFile(db.passwordFile, []byte(db.Password+"\n"), 0o600))
	var err error
	db.conn, err = pgconn.Connect(t.Context(), db.URL)
	must.Succeed(t, err)
	t.Cleanup(func() { _ = db.conn.Close(context.Background()) })
	return db
}

// query returns the last statement's rows on separate lines, with | between columns.
func (db *database) query(sql string) (string, error) {
	results, err := db.conn.Exec(db.t.Context(), sql).ReadAll()
	if err != nil {
		return "", err
	}
	var lines []string
	for _, row := range results[len(results)-1].Rows {
		var columns []string
		for _, column := range row {
			columns = append(columns, string(column))
		}
		lines = append(lines, strings.Join(columns, "|"))
	}
	return strings.Join(lines, "\n"), nil
}

func (db *database) expect(sql, want string) {
	db.t.Helper()
	if got, err := db.query(sql); err != nil || got != want {
		db.t.Fatalf("%s\n got %q, %v\nwant %q", sql, got, err, want)
	}
}

// objects lists the tables, views and functions of the public schema.
const objects = `SELECT relname::text FROM pg_class WHERE relnamespace = 'public'::regnamespace AND relkind IN ('r', 'v')
	UNION ALL SELECT 'function' FROM pg_proc WHERE pronamespace = 'public'::regnamespace ORDER BY 1`

func TestIntegrationCommands(t *testing.T) {
	t.Parallel()
	db := startDatabase(t)
	region := harness.Start(t, local.Options{Nodes: 1, Args: []string{
		"--object-store", "file://" + t.TempDir(), "--warehouse", "reports=" + db.url, "--warehouse-password-file", "reports=" + db.passwordFile,
	}}).Regions[0]
	client, node, table := sdk.Client(region), region.Nodes[0], aws.String("Orders")
	integration := func(wantOK bool, want string, args ...string) {
		t.Helper()
		out, err := roundtable(t, slices.Concat([]string{"integration"}, args, []string{"--endpoint", node.Operations})...)
		if (err == nil) != wantOK || !strings.Contains(out, want) || strings.Contains(out, db.Password) {
			t.Fatalf("%v: %v\n%s\nwant %q", args, err, out, want)
		}
	}
	_, err := client.CreateTable(t.Context(), &dynamodb.CreateTableInput{
		TableName: table, BillingMode: types.BillingModePayPerRequest,
		AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String("orderId"), AttributeType: types.ScalarAttributeTypeN}},
		KeySchema:            []types.KeySchemaElement{{AttributeName: aws.String("orderId"), KeyType: types.KeyTypeHash}},
	})
	must.Succeed(t, err)
	for i := range 10 {
		await(t, "a write", func(ctx context.Context) (bool, error) {
			_, err := client.PutItem(ctx, &dynamodb.PutItemInput{TableName: table, Item: map[string]types.AttributeValue{
				"orderId": &types.AttributeValueMemberN{Value: fmt.Sprint(i)}, "total": &types.AttributeValueMemberN{Value: "0.1"},
			}})
			return err == nil, err
		})
	}
	create := []string{"create", "orders", "--table", *table, "--to", "reports"}
	await(t, "a refusal for lack of PITR", func(context.Context) (bool, error) {
		out, err := roundtable(t, slices.Concat([]string{"integration"}, create, []string{"--endpoint", node.Operations})...)
		return err != nil && strings.Contains(out, "update-continuous-backups"), nil
	})
	_, err = client.UpdateContinuousBackups(t.Context(), &dynamodb.UpdateContinuousBackupsInput{
		TableName: table, PointInTimeRecoverySpecification: &types.PointInTimeRecoverySpecification{PointInTimeRecoveryEnabled: aws.Bool(true)},
	})
	must.Succeed(t, err)
	integration(true, "public.orders", create...)
	integration(false, "in use", "create", "second", "--table", *table, "--to", "reports")
	integration(false, "configured: reports", "create", "second", "--table", *table, "--to", "other")
	integration(false, "name of a warehouse", "create", "second", "--table", *table, "--to", db.URL)
	loaded := regexp.MustCompile(`(?m)^roundtable_integration_rows_total\{integration="orders".*\} 10$`)
	await(t, "the load", func(ctx context.Context) (bool, error) {
		out, err := node.Ask(ctx, "/metrics")
		return loaded.Match(out), err
	})
	db.expect(`SELECT sum(orderid), sum((item->>'total')::numeric) FROM orders_json`, "45|1.0")
	integration(true, "ACTIVE", "list")
	integration(true, `orderid (N, from "orderId")`, "describe", "orders")
	integration(true, `"rows": 10`, "describe", "orders", "--json")
	integration(true, "kept", "delete", "orders")
	integration(false, "does not exist", "describe", "orders")
	integration(true, "No integrations", "list")
	db.expect(objects, "function\norders\norders_json")
	integration(false, "--reuse-target", create...)
	integration(true, "public.orders", append(create, "--reuse-target")...)
	if strings.Contains(node.Process().Output(), db.Password) {
		t.Error("the log contains the password")
	}
}
