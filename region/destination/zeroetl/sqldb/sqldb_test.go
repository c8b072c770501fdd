package sqldb

import (
	"context"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the golden file")

func tableWith(partition, sort item.Kind) Table {
	return must.Get(NewTable("iowner", "public", "", &schema.Table{
		Name: "Orders", Partition: schema.KeyAttribute{Name: "pk", Kind: partition}, Sort: &schema.KeyAttribute{Name: "sk", Kind: sort},
	}))
}

func put(text string) Change {
	e := must.Get(awsjson.EncodeItem([]byte(text)))
	return Change{Key: must.Get(e.Decode()), Item: e}
}

// recorder is a session that logs statements, and answers queries as a database would.
type recorder struct {
	log       strings.Builder
	relations map[string]bool
	state     [][]byte
	// largest is the most bytes and parameters of any statement.
	largestBytes, largestParams int
}

var longLiteral = regexp.MustCompile(`('[0-9a-f]{20})[0-9a-f]+`)

func (r *recorder) close() {}

func (r *recorder) run(_ context.Context, sql string, params [][]byte) (result, error) {
	size := len(sql)
	fmt.Fprintf(&r.log, "%s;\n", longLiteral.ReplaceAllString(sql, "$1..."))
	for i, p := range params {
		size += len(p)
		if p == nil {
			fmt.Fprintf(&r.log, "--   $%d = NULL\n", i+1)
		} else {
			fmt.Fprintf(&r.log, "--   $%d = %.100q\n", i+1, p)
		}
	}
	r.largestBytes, r.largestParams = max(r.largestBytes, size), max(r.largestParams, len(params))
	row := func(values ...string) (result, error) {
		var row [][]byte
		for _, v := range values {
			row = append(row, []byte(v))
		}
		return result{rows: [][][]byte{row}}, nil
	}
	switch has := func(s string) bool { return strings.HasPrefix(sql, s) }; {
	case has("SELECT c.oid") && r.relations[string(params[1])]:
		return row("7", "Roundtable integration iowner")
	case has("SELECT archive"):
		return result{rows: [][][]byte{r.state}}, nil
	case has("SELECT COUNT"):
		return row("1", "0")
	case has("UPDATE") && params != nil:
		r.state = params
	case has(`INSERT INTO "public"."orders_sync"`):
		r.relations["orders_sync"], r.state = true, [][]byte{{}, {'0'}, {}, {'0'}, {'0'}, {'0'}}
	case strings.Contains(sql, " RENAME TO "):
		r.relations["orders"] = true
	}
	return result{}, nil
}

// stalling is a session on which the statements with a prefix take an hour.
type stalling struct {
	*recorder
	prefix string
}

func (s stalling) run(ctx context.Context, sql string, params [][]byte) (result, error) {
	if strings.HasPrefix(sql, s.prefix) {
		select {
		case <-time.After(time.Hour):
		case <-ctx.Done():
			return result{}, ctx.Err()
		}
	}
	return s.recorder.run(ctx, sql, params)
}

func TestOnlyBulkStatementsMayTakeLong(t *testing.T) {
	for prefix, bulk := range map[string]bool{"BEGIN": false, "UPDATE": false, "SELECT COUNT": true, "CREATE INDEX": true, "ANALYZE": true} {
		synctest.Test(t, func(t *testing.T) {
			ctx, r := t.Context(), &recorder{relations: map[string]bool{}}
			c := &Conn{session: r, dialect: postgres, table: tableWith(item.S, item.S)}
			must.Get(0, c.Claim(ctx))
			s := must.Get(c.BeginLoad(ctx, State{}, "iload"))
			c.session = stalling{r, prefix}
			if _, err := c.Publish(ctx, s, Position{}, 1); (err == nil) != bulk || !bulk && !strings.Contains(err.Error(), "did not respond") {
				t.Errorf("%s: %v", prefix, err)
			}
		})
	}
}

// The statements without a bucket are reviewed in a golden file. e2e/destinations parses and runs all.
func TestRedshiftStatements(t *testing.T) {
	ctx, r := t.Context(), &recorder{relations: map[string]bool{}}
	c := &Conn{session: r, dialect: redshift, table: tableWith(item.B, item.N)}
	step := func(name string, err error) {
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		fmt.Fprintf(&r.log, "-- end of %s\n\n", name)
	}
	order := put(`{"pk":{"B":"AAE="},"sk":{"N":"1.5"},"note'; --":{"S":"a\u0000'b"}}`)
	step("Claim", c.Claim(ctx))
	s, err := c.State(ctx)
	step("State", err)
	for _, load := range []string{"ifirst", "isecond"} {
		s, err = c.BeginLoad(ctx, s, load)
		step("BeginLoad", err)
		step("Stage", c.Stage(ctx, Batch{Load: load}, []Change{order}))
		s, err = c.Publish(ctx, s, Position{"pitr-1", 1000}, 1)
		step("Publish", err)
	}
	s, err = c.Apply(ctx, s, 2000, each(put(`{"pk":{"B":"Ag=="},"sk":{"N":"1e100"}}`), Change{Key: order.Key}))
	step("Apply", err)
	long := `{"S":"` + strings.Repeat("x", 40_000) + `"}`
	s, err = c.Apply(ctx, s, 2500, each(put(`{"pk":{"B":"Ag=="},"sk":{"N":"1"},"a":`+long+`,"b":`+long+`}`)))
	step("Apply of an item that exceeds a VARCHAR", err)
	step("Release", c.Release(ctx, true))

	const golden = "testdata/redshift.sql"
	got := r.log.String()
	if *rewrite {
		must.Get(0, os.WriteFile(golden, []byte(got), 0o644))
	}
	if got != string(must.Get(os.ReadFile(golden))) {
		t.Errorf("the statements differ from %s; review them after -rewrite:\n%s", golden, got)
	}
	for _, unsupported := range []string{"COPY", "ON CONFLICT", "jsonb", "TRUNCATE", "INDEX", "FUNCTION", "SET LOCAL", " MODE", "ANALYZE", "FROM_HEX(CAST"} {
		if strings.Contains(got, unsupported) {
			t.Errorf("a statement uses %s", unsupported)
		}
	}

	large := put(`{"pk":{"B":"AA=="},"sk":{"N":"1"},"v":{"S":"` + strings.Repeat("x", 60_000) + `"}}`)
	must.Get(c.Apply(ctx, s, 3000, each(slices.Concat(slices.Repeat([]Change{large}, 30), slices.Repeat([]Change{order}, 1100))...)))
	if r.largestBytes > 1<<20 || r.largestParams > 3500 {
		t.Errorf("a statement has %d bytes, and one has %d parameters", r.largestBytes, r.largestParams)
	}
}

func TestRows(t *testing.T) {
	const null, key = "NULL", `"pk":{"S":"a"},"sk":{"N":"1"}`
	long, digits := strings.Repeat("x", 40_000), strings.Repeat("9", 28)+"."+strings.Repeat("9", 10)
	hashes := map[string]string{}
	for _, tt := range []struct {
		name    string
		dialect *dialect
		item    string
		// An empty value means the item itself. original says whether it is stored.
		pk, sk, value     string
		altered, original bool
	}{
		{"plain", postgres, `{` + key + `,"v":{"S":"\\u0000"}}`, "a", "1", "", false, false},
		{"NUL in a key", postgres, `{"pk":{"S":"a\u0000"},"sk":{"N":"1"}}`, null, "1", `{"pk":{"S":"a�"},"sk":{"N":"1"}}`, true, true},
		{"its replacement in a key", postgres, `{"pk":{"S":"a�"},"sk":{"N":"1"}}`, "a�", "1", "", false, false},
		{"trailing blank", redshift, `{"pk":{"S":"a "},"sk":{"N":"1"}}`, "a ", "1", "", false, false},
		{"colliding names and members", postgres, `{"a\u0000":{"L":[{"SS":["\u0000","�"]}]},"a�":{"M":{"\u0000":{"NULL":true}}},` + key + `}`, "a", "1",
			`{"a�":{"M":{"�":{"NULL":true}}},"a�~2":{"L":[{"SS":["�","�~2"]}]},` + key + `}`, true, true},
		{"noncharacter", redshift, `{` + key + ",\"v\":{\"S\":\"\uffff\"}}", "a", "1", `{` + key + `,"v":{"S":"�"}}`, true, true},
		{"widest decimal", redshift, `{"pk":{"S":"a"},"sk":{"N":"-` + digits + `"}}`, "a", "-" + digits, "", false, false},
		{"large number", redshift, `{"pk":{"S":"a"},"sk":{"N":"1` + strings.Repeat("0", 28) + `"}}`, "a", null, "", true, false},
		{"small number", redshift, `{"pk":{"S":"a"},"sk":{"N":"0.00000000001"}}`, "a", null, "", true, false},
		{"large item", redshift, `{"a":{"S":"` + long + `x"},"b":{"S":"` + long + `"},` + key + `}`, "a", "1", "", false, false},
		{"long string", redshift, `{"a":{"L":[{"SS":["` + long + long + `"]}]},"b":{"S":"` + long + `"},` + key + `}`, "a", "1", `{"b":{"S":"` + long + `"},` + key + `}`, true, false},
		{"long base64", redshift, `{"a":{"B":"` + long + long + `"},` + key + `}`, "a", "1", `{` + key + `}`, true, false},
		{"long JSON", redshift, `{"a":{"L":[` + strings.Repeat(`{"NULL":true},`, 70_000) + `{"N":"1"}]},` + key + `}`, "a", "1", `{` + key + `}`, true, false},
	} {
		change := put(tt.item)
		row, altered, err := tt.dialect.row(tableWith(item.S, item.N), change)
		must.Get(0, err)
		text := func(i int) string {
			if row[i] == nil {
				return null
			}
			return string(row[i])
		}
		if tt.value == "" {
			tt.value = tt.item
		}
		if text(0) != tt.pk || text(1) != tt.sk || text(2) != tt.value || altered != tt.altered || text(4) != fmt.Sprint(altered) {
			t.Errorf("%s: got %.200q", tt.name, row)
		}
		if (row[5] != nil) != tt.original || tt.original && (!put(text(5)).Item.Equal(change.Item) || strings.ContainsFunc(text(5), tt.dialect.rejects)) {
			t.Errorf("%s: the original is %.200q", tt.name, row[5])
		}
		identity := change.Key.Get("pk").Str() + "/" + change.Key.Get("sk").Number().String()
		if other, ok := hashes[text(3)]; ok && other != identity {
			t.Errorf("%q and %q have the same hash", other, identity)
		}
		hashes[text(3)] = identity
	}
}

func TestNames(t *testing.T) {
	long := strings.Repeat("k", 64)
	for _, tt := range []struct{ schema, target, source, partition, sort, want string }{
		{"public", "", "Shop.Orders-2", "customerId", "1st", `public.shop_orders_2 "customerid", "_1st"`},
		{"eu", "select", "t", `a"; DROP`, "A_; drop", `eu.select "a___drop", "sort_key"`},
		{"public", "", "t", "Value", "xmin", `public.t "partition_key", "sort_key"`},
		{"public", "", "t", "sort_key", long, `public.t "partition_key", "sort_key"`},
		{"public", "", "t", "顧客", "_id", `public.t "partition_key", "_id"`},
		{"public", "", long[:59], "a", "b", "at most 58"},
		{"public", `x"y`, "t", "a", "b", "lower-case"},
		{"public", "t_sync", "t", "a", "b", "must not"},
		{"pg_temp", "", "t", "a", "b", "schema name"},
	} {
		table, err := NewTable("i", tt.schema, tt.target, &schema.Table{
			Name: tt.source, Partition: schema.KeyAttribute{Name: tt.partition}, Sort: &schema.KeyAttribute{Name: tt.sort},
		})
		if got := table.String() + " " + table.keyColumns(); err == nil && got != tt.want || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%+v: got %s, %v", tt, got, err)
		}
	}
}

func TestEndpoints(t *testing.T) {
	for text, want := range map[string]string{
		"postgresql://u@db/reports":                "postgres://u@db:5432/reports?sslmode=verify-full",
		"postgres://u@10.0.0.1/d?sslmode=":         "postgres://u@10.0.0.1:5432/d?sslmode=verify-full",
		"postgres://u@localhost.example/d":         "postgres://u@localhost.example:5432/d?sslmode=verify-full",
		"postgres://u@db/d?sslmode=prefer":         "postgres://u@db:5432/d?sslmode=prefer",
		"postgres://u@localhost/d":                 "postgres://u@localhost:5432/d",
		"redshift://u@127.0.0.1/d":                 "postgres://u@127.0.0.1:5439/d?sslmode=require",
		"redshift://u@db/dev":                      "postgres://u@db:5439/dev?sslmode=verify-full",
		"redshift://u@[::1]:1/dev?sslmode=disable": "postgres://u@[::1]:1/dev?sslmode=disable",
	} {
		if got := must.Get(ParseEndpoint(text)).url; got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
	for _, text := range []string{
		"postgres://u:secret@db/d", "postgres://u@db/d?password=secret", "postgres://u@db/d?sslpassword=secret", "postgres://u:1/secret@db/d",
		"postgres://u:%secret@db/d", "host=db password=secret", "postgres:///secret", "postgres://u@db/d?host=secret", "secret://u@db/d",
	} {
		if _, err := ParseEndpoint(text); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", text, err)
		}
	}
}
