package destinations

import (
	"crypto/rand"
	"errors"
	"fmt"
	"iter"
	"strings"
	"sync"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl/sqldb"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// tableCopy drives the SQL of one integration whose source has the keys "pk" and "sk".
type tableCopy struct {
	*sqldb.Conn
	t *testing.T
}

func (db *database) openCopy(owner, name string, partition, sort item.Kind) tableCopy {
	t := db.t
	endpoint, err := sqldb.ParseEndpoint(db.url)
	must.Succeed(t, err)
	endpoint.PasswordFile = db.passwordFile
	table, err := sqldb.NewTable(owner, "public", name, &schema.Table{
		Partition: schema.KeyAttribute{Name: "pk", Kind: partition}, Sort: &schema.KeyAttribute{Name: "sk", Kind: sort},
	})
	must.Succeed(t, err)
	conn, err := endpoint.Connect(t.Context(), table)
	must.Succeed(t, err)
	t.Cleanup(conn.Close)
	return tableCopy{conn, t}
}

func (c tableCopy) state() sqldb.State {
	c.t.Helper()
	s, err := c.State(c.t.Context())
	must.Succeed(c.t, err)
	return s
}

// changes parses items in DynamoDB JSON. A leading minus deletes the item.
func (c tableCopy) changes(items ...string) (all []sqldb.Change) {
	for _, text := range items {
		text, deleted := strings.CutPrefix(text, "-")
		e, err := awsjson.EncodeItem([]byte(text))
		must.Succeed(c.t, err)
		key, err := e.Decode()
		if must.Succeed(c.t, err); deleted {
			e = nil
		}
		all = append(all, sqldb.Change{Key: key, Item: e})
	}
	return all
}

// stream yields items, and then an error if there is one.
func (c tableCopy) stream(failure error, items ...string) iter.Seq2[sqldb.Change, error] {
	changes := c.changes(items...)
	return func(yield func(sqldb.Change, error) bool) {
		for _, change := range changes {
			if !yield(change, nil) {
				return
			}
		}
		if failure != nil {
			yield(sqldb.Change{}, failure)
		}
	}
}

func (c tableCopy) apply(items ...string) {
	c.t.Helper()
	s := c.state()
	_, err := c.Apply(c.t.Context(), s, s.Watermark+1, c.stream(nil, items...))
	must.Succeed(c.t, err)
}

func (c tableCopy) stage(items ...string) sqldb.State {
	c.t.Helper()
	s, err := c.BeginLoad(c.t.Context(), c.state(), strings.ToLower(rand.Text()))
	must.Succeed(c.t, err)
	must.Succeed(c.t, c.Stage(c.t.Context(), sqldb.Batch{Load: s.Load}, c.changes(items...)))
	return s
}

func (c tableCopy) publish(s sqldb.State, rows int) error {
	_, err := c.Publish(c.t.Context(), s, sqldb.Position{Archive: "archive", Watermark: s.Watermark + 1}, int64(rows))
	return err
}

func (c tableCopy) load(items ...string) {
	c.t.Helper()
	must.Succeed(c.t, c.publish(c.stage(items...), len(items)))
}

func (c tableCopy) refused(err, want error) {
	c.t.Helper()
	if !errors.Is(err, want) {
		c.t.Fatalf("got %v, want %v", err, want)
	}
}

func orderItem(key string, total int) string {
	return fmt.Sprintf(`{"pk":{"S":%q},"sk":{"N":"1"},"total":{"N":"%d"}}`, key, total)
}

func TestWarehouseSQL(t *testing.T) {
	t.Parallel()
	server := startDatabase(t)
	for name, test := range map[string]func(*database){
		"values": testSQLValues, "exactly once": testSQLExactlyOnce, "reload": testSQLReload, "ownership": testSQLOwnership, "settings": testSQLSettings,
		"errors": testSQLErrors, "reuse": testSQLReuse, "view": testSQLView,
	} {
		t.Run(name, func(t *testing.T) {
			db := *server
			db.t = t
			db.expect("DROP SCHEMA public CASCADE; CREATE SCHEMA public", "")
			test(&db)
		})
	}
}

func testSQLValues(db *database) {
	t, ctx := db.t, db.t.Context()
	c := db.openCopy("ia", "orders", item.S, item.N)
	must.Succeed(t, c.Claim(ctx))
	nines := strings.Repeat("9", 38)
	c.load(`{"pk":{"S":"all"},"sk":{"N":"1"},"'); DROP TABLE orders; --":{"S":"$1 \\ \" 😀"},"b":{"B":"AAE="},"bs":{"BS":["AA=="]},"f":{"BOOL":false},` +
		`"l":{"L":[{"N":"2"},{"NULL":true},{"L":[]},{"M":{}},{"S":""}]},"m":{"M":{"S":{"M":{"N":{"S":"x"}}}}},"ns":{"NS":["1.5","2"]},"ss":{"SS":["a"]}}`)
	db.expect(`SELECT item = '{"pk":"all","sk":1,"''); DROP TABLE orders; --":"$1 \\ \" 😀","b":"AAE=","bs":["AA=="],"f":false,`+
		`"l":[2,null,[],{},""],"m":{"S":{"N":"x"}},"ns":[1.5,2],"ss":["a"]}' FROM orders_json`, "t")

	for _, n := range []string{nines, nines + "e88", "-" + nines + "e88", "1e-130", "1." + nines[1:] + "e-130"} {
		c.apply(`{"pk":{"S":"n"},"sk":{"N":"` + n + `"}}`)
		db.expect(`SELECT count(*) FROM orders_json WHERE sk = `+n+` AND (item->>'sk')::numeric = `+n, "1")
	}

	nul, lookalike := `{"pk":{"S":"a\u0000"},"sk":{"N":"1"},"v\u0000":{"S":"\u0000"},"v�":{"N":"1"}}`, `{"pk":{"S":"a�"},"sk":{"N":"1"}}`
	c.apply(nul, lookalike)
	db.expect(`SELECT pk IS NULL, value->'v�~2'->>'S', _original FROM orders WHERE _altered`, "t|�|"+nul)
	c.apply("-" + nul)
	db.expect(`SELECT pk FROM orders WHERE value->'pk'->>'S' = 'a�'`, "a�")

	deep := strings.Repeat(`{"L":[`, 31) + `{"N":"7"}` + strings.Repeat(`]}`, 31)
	c.apply(`{"pk":{"S":"big"},"sk":{"N":"1"},"deep":` + deep + `,"v":{"S":"` + strings.Repeat(`\u0001`, 400_000) + `"}}`)
	db.expect(`SELECT length(item->>'v'), item->'deep' #>> '{`+strings.Repeat("0,", 30)+`0}' FROM orders_json WHERE pk = 'big'`, "400000|7")
	if got, want := c.state().Counts, (sqldb.Counts{Rows: 10, Altered: 1}); got != want {
		t.Errorf("counted %+v, want %+v", got, want)
	}

	// Incompressible keys of the maximum size exceed a B-tree entry together.
	random := func(n int) (s string) {
		for len(s) < n {
			s += rand.Text()
		}
		return s[:n]
	}
	long := db.openCopy("ib", "long_keys", item.B, item.S)
	must.Succeed(t, long.Claim(ctx))
	long.load()
	prefix := `{"pk":{"B":"` + random(2728) + `AAA="},"sk":{"S":"` + random(1023)
	long.apply(prefix+`a"}}`, prefix+`b"}}`)
	db.expect(`SELECT count(DISTINCT sk), min(length(pk)), min(length(sk)), bool_or(_altered) FROM long_keys`, "2|2048|1024|f")
}

func testSQLExactlyOnce(db *database) {
	t, ctx := db.t, db.t.Context()
	c, rival := db.openCopy("ia", "orders", item.S, item.N), db.openCopy("ia", "orders", item.S, item.N)
	must.Succeed(t, c.Claim(ctx))
	var many []string
	for i := range 1200 { // several statements
		many = append(many, orderItem(fmt.Sprint(i), 1))
	}
	s := c.stage(many...)
	must.Succeed(t, rival.Stage(ctx, sqldb.Batch{Load: s.Load}, c.changes(many...)))
	c.refused(c.publish(s, 1201), sqldb.ErrLoadLost)
	must.Succeed(t, c.publish(s, 1200))
	c.refused(c.publish(s, 1200), sqldb.ErrConflict)
	c.refused(rival.Stage(ctx, sqldb.Batch{Load: s.Load, Number: 1}, c.changes(orderItem("late", 1))), sqldb.ErrLoadLost)
	const totals = `SELECT count(*), sum((item->>'total')::numeric) FROM orders_json`
	db.expect(totals, "1200|1200")

	s, failure := c.state(), errors.New("the archive is unreadable")
	_, err := c.Apply(ctx, s, s.Watermark+1, c.stream(failure, many[:600]...))
	if c.refused(err, failure); c.state() != s {
		t.Fatal("a failed round changed the state")
	}

	var wg sync.WaitGroup
	var errs [2]error
	for i, runner := range []tableCopy{c, rival} {
		changes := c.stream(nil, "-"+orderItem("0", 0), orderItem("1", 10), orderItem("new", 100), "-"+orderItem("absent", 0))
		wg.Go(func() { _, errs[i] = runner.Apply(ctx, s, s.Watermark+1, changes) })
	}
	if wg.Wait(); (errs[0] == nil) == (errs[1] == nil) || !errors.Is(errors.Join(errs[:]...), sqldb.ErrConflict) {
		t.Fatalf("two runners returned %v", errs)
	}
	db.expect(totals, "1200|1308")
	db.expect("SELECT rows_written, watermark_ms FROM orders_sync", "1204|2")

	s = c.state()
	must.Succeed(t, rival.Release(ctx, true))
	if _, err := c.Apply(ctx, s, 10, nil); err == nil {
		t.Error("a round succeeded after the release")
	}
	db.expect(objects, "")
}

func testSQLReload(db *database) {
	t, ctx := db.t, db.t.Context()
	c := db.openCopy("ia", "orders", item.S, item.N)
	must.Succeed(t, c.Claim(ctx))
	c.load(orderItem("old", 1))
	db.expect("CREATE VIEW report AS SELECT pk FROM orders_json; CREATE ROLE analyst; GRANT SELECT ON orders TO analyst", "")
	abandoned := c.stage(orderItem("abandoned", 1))
	s := c.stage(orderItem("new", 1))
	c.refused(c.Stage(ctx, sqldb.Batch{Load: abandoned.Load, Number: 1}, nil), sqldb.ErrLoadLost)
	db.expect("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT * FROM report", "old")
	must.Succeed(t, c.publish(s, 1))
	db.expect("SELECT * FROM report", "old")
	db.expect("COMMIT; SELECT pk, has_table_privilege('analyst', 'orders', 'SELECT') FROM report", "new|t")
	if err := c.Release(ctx, true); err == nil {
		t.Error("a user's view was dropped")
	}
	db.expect(objects, "function\norders\norders_json\norders_sync\nreport")

	// A restore of the table alone keeps its comment, and changes its OID.
	s = c.state()
	db.expect(`CREATE TABLE restored (LIKE orders INCLUDING ALL); DROP TABLE orders CASCADE; ALTER TABLE restored RENAME TO orders;
		COMMENT ON TABLE orders IS 'Roundtable integration ia'`, "")
	_, err := c.Apply(ctx, s, s.Watermark+1, nil)
	c.refused(err, sqldb.ErrConflict)
	for _, accident := range []string{"SELECT", "DROP TABLE orders CASCADE", "ALTER TABLE orders RENAME TO earlier"} {
		if db.expect(accident, ""); !c.state().Detached {
			t.Fatal("the change of the table went unnoticed")
		}
		c.load(orderItem(accident, 1))
		db.expect("SELECT pk FROM orders_json", accident)
	}

	db.expect("DROP TABLE orders_sync", "")
	_, err = c.State(ctx)
	c.refused(err, sqldb.ErrUnclaimed)
	must.Succeed(t, c.Claim(ctx))
	c.load(orderItem("reclaimed", 1))
	db.expect("COMMENT ON TABLE orders IS 'a comment of a user'", "")
	c.apply(orderItem("more", 1))
	db.expect("SELECT pk FROM orders ORDER BY 1", "more\nreclaimed")
}

// testSQLSettings uses a role with the documented privileges, in a database that publishes all tables.
func testSQLSettings(db *database) {
	t, ctx := db.t, db.t.Context()
	db.expect(`CREATE ROLE writer LOGIN PASSWORD '`+db.Password+`'; GRANT USAGE, CREATE ON SCHEMA public TO writer;
		ALTER ROLE writer SET statement_timeout = '1h'; REVOKE TEMPORARY ON DATABASE postgres FROM PUBLIC; CREATE PUBLICATION everything FOR ALL TABLES`, "")
	defer db.expect("DROP PUBLICATION everything", "")
	db.url = strings.Replace(db.url, "//roundtable@", "//writer@", 1)
	c := db.openCopy("ia", "orders", item.S, item.N)
	if err := c.Claim(ctx); err == nil || !strings.Contains(err.Error(), "temporary") {
		t.Fatalf("without the TEMPORARY privilege: %v", err)
	}
	db.expect("GRANT TEMPORARY ON DATABASE postgres TO writer", "")
	must.Succeed(t, c.Claim(ctx))
	c.load(orderItem("a", 1))
	db.expect("ALTER TABLE orders ADD timeout text DEFAULT current_setting('statement_timeout')", "")
	c.load(orderItem("b", 1))
	c.apply("-"+orderItem("b", 1), orderItem("c", 1))
	db.expect("SELECT pk, timeout FROM orders", "c|0")
	must.Succeed(t, c.Release(ctx, true))
}

func testSQLOwnership(db *database) {
	t, ctx := db.t, db.t.Context()
	c, other := db.openCopy("ia", "orders", item.S, item.N), db.openCopy("ib", "orders", item.S, item.N)
	for _, name := range []string{"orders", "orders_json", "orders_sync"} {
		db.expect("CREATE TABLE "+name+" ()", "")
		c.refused(c.Claim(ctx), sqldb.ErrTaken)
		must.Succeed(t, c.Release(ctx, true))
		db.expect("DROP TABLE "+name, "")
	}
	must.Succeed(t, c.Claim(ctx))
	c.refused(other.Claim(ctx), sqldb.ErrTaken)
	c.load(orderItem("a", 1))
	_, err := other.State(ctx)
	c.refused(err, sqldb.ErrTaken)
	must.Succeed(t, other.Release(ctx, true))
	db.expect(objects, "function\norders\norders_json\norders_sync")

	// A user replaces the table with one of the same shape, during a load.
	s := c.stage(orderItem("b", 1))
	db.expect("CREATE TABLE mine AS SELECT * FROM orders; DROP TABLE orders CASCADE; ALTER TABLE mine RENAME TO orders", "")
	c.refused(c.publish(s, 1), sqldb.ErrTaken)
	_, err = c.Apply(ctx, s, s.Watermark+1, c.stream(nil, "-"+orderItem("a", 1)))
	c.refused(err, sqldb.ErrTaken)
	must.Succeed(t, c.Release(ctx, true))
	db.expect(objects, "orders")
	db.expect("SELECT pk FROM orders", "a")
}

func testSQLErrors(db *database) {
	t, ctx := db.t, db.t.Context()
	c := db.openCopy("ia", "orders", item.S, item.N)
	db.expect(`CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ DECLARE k text := (SELECT max(pk) FROM orders);
		BEGIN RAISE '%', k USING ERRCODE = '42501', COLUMN = k; END $$`, "")
	for obstacle, want := range map[string]string{
		"CREATE INDEX ON orders ((pk::numeric))":                                                                       "SQLSTATE 22P02",
		"ALTER TABLE orders ADD CONSTRAINT short CHECK (length(pk) < 3)":                                               `constraint "short"`,
		"ALTER TABLE orders ADD extra int NOT NULL":                                                                    `column "extra"`,
		"CREATE TRIGGER t AFTER UPDATE ON orders_sync EXECUTE FUNCTION refuse()":                                       "UPDATE failed",
		"CREATE CONSTRAINT TRIGGER t AFTER INSERT ON orders INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION refuse()": "COMMIT failed",
	} {
		must.Succeed(t, c.Claim(ctx))
		c.load()
		db.expect(obstacle, "")
		_, err := c.Apply(ctx, c.state(), 5, c.stream(nil, orderItem("secret", 1)))
		if text := fmt.Sprintf("%v %#[1]v", err); strings.Contains(text, "secret") || !strings.Contains(text, want) {
			t.Errorf("%s: %s", obstacle, text)
		}
		must.Succeed(t, c.Release(ctx, true))
	}
}

func testSQLReuse(db *database) {
	t, ctx := db.t, db.t.Context()
	old, c := db.openCopy("ia", "orders", item.S, item.N), db.openCopy("ib", "orders", item.S, item.N)
	db.expect("CREATE TABLE orders (pk text, sk numeric, value jsonb)", "")
	c.refused(c.Reclaim(ctx), sqldb.ErrTaken)
	db.expect("DROP TABLE orders", "")
	must.Succeed(t, old.Reclaim(ctx))
	old.load(orderItem("old", 1))
	db.expect("CREATE VIEW report AS SELECT item->>'pk' AS pk, item->'l' AS l FROM orders_json", "")
	c.refused(c.Reclaim(ctx), sqldb.ErrTaken)
	must.Succeed(t, old.Release(ctx, false))
	c.refused(c.Claim(ctx), sqldb.ErrTaken)
	c.refused(db.openCopy("ic", "orders", item.S, item.B).Reclaim(ctx), sqldb.ErrTaken)
	must.Succeed(t, c.Reclaim(ctx))
	must.Succeed(t, old.Release(ctx, true))
	db.expect("SELECT pk FROM report", "old")
	c.load(`{"pk":{"S":"new"},"sk":{"N":"1"},"l":{"L":[{"N":"1"}]}}`)
	db.expect("SELECT * FROM report", "new|[1]")
	db.expect("DROP VIEW report", "")
	must.Succeed(t, c.Release(ctx, true))
	db.expect(objects, "")
}

func testSQLView(db *database) {
	t, ctx := db.t, db.t.Context()
	c := db.openCopy("ia", "orders", item.S, item.N)
	must.Succeed(t, c.Claim(ctx))
	c.stage()
	must.Succeed(t, c.Release(ctx, false))
	db.expect(objects, "")

	const report = `SELECT sum((item->>'total')::numeric), pg_get_viewdef('orders_json') LIKE '%roundtable_plain%' AS converts FROM orders_json`
	must.Succeed(t, c.Claim(ctx))
	c.load(orderItem("a", 1))
	db.expect(report, "1|f")

	// A target of cluster version 8 lacks the column.
	db.expect("ALTER TABLE orders DROP _plain_item CASCADE", "")
	c.load(orderItem("a", 2))
	c.apply(orderItem("b", 3))
	db.expect(report, "5|t")

	// The upgrade in the manual.
	db.expect(`ALTER TABLE orders SET (toast_tuple_target = 4080),
		ADD _plain_item jsonb GENERATED ALWAYS AS (roundtable_plain_ia(jsonb_set('{}', '{M}', value))) STORED;
		CREATE OR REPLACE VIEW orders_json AS SELECT pk, sk, _plain_item AS item FROM orders`, "")
	c.apply(orderItem("c", 4))
	db.expect(report, "9|f")
}
