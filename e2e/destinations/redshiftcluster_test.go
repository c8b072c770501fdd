package destinations

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math/big"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl/sqldb"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// The settings of `make redshift-test`.
const redshiftURLVariable, redshiftSchemaVariable = "REDSHIFT_TEST_URL", "REDSHIFT_TEST_SCHEMA"

// sample is an item, and what Redshift must hold for it.
type sample struct {
	item string
	// value is set if it differs from the item, and nullKey names a key whose column must be NULL.
	value, nullKey string
	// original says that the item must be in _original.
	original bool
}

func jsonString(s string) string { return string(must.Get(json.Marshal(s))) }

// samplesAtLimits returns items whose key "pk" is a string or binary, and whose key "sk" is a number.
func samplesAtLimits(kind item.Kind) (all []sample) {
	keys := func(pk, sk string) string {
		if kind == item.B {
			pk = base64.StdEncoding.EncodeToString([]byte(pk))
		}
		return fmt.Sprintf(`{"pk":{"%s":%s},"sk":{"N":"%s"}`, kind, jsonString(pk), sk)
	}
	var controls, wide string
	for c := range rune(31) {
		controls += string(c + 1)
	}
	for _, pk := range []string{controls + "\x7f", `"`, `'`, `\`, `\N`, `\.`, "a,b|c", "a\r\nb\n", " a ", " ", "NULL", "😀\u2028é", strings.Repeat(`"`, 2048)} {
		all = append(all, sample{item: keys(pk, "1") + `,"v":{"S":` + jsonString(pk) + `},` + jsonString(fmt.Sprintf("name %.40s", pk)) + `:{"S":""}}`})
	}
	for i := range 7 {
		wide += fmt.Sprintf(`,"a%d":{"S":%s}`, i, jsonString(strings.Repeat(`abcdé"|\`+"\n", 5800)))
	}
	nines, nested := strings.Repeat("9", 38), strings.Repeat(`{"M":{"Mixed":`, 31)+`{"N":"7"}`+strings.Repeat(`}}`, 31)
	all = append(all,
		sample{item: keys("400 KB", "1") + wide + "}"},
		sample{item: keys("longest string", "1") + `,"v":{"S":"` + strings.Repeat("x", 65535) + `"}}`},
		sample{item: keys("long string", "1") + `,"v":{"S":"` + strings.Repeat("x", 400_000) + `"}}`, value: keys("long string", "1") + "}"},
		sample{item: keys("types", "-"+nines[:28]+"."+nines[:10]) + `,"deep":` + nested + `,"n":{"NS":["` + nines + `","1e-130"]},"b":{"B":"AP8="},` +
			`"e":{"L":[{"B":""},{"S":""},{"M":{}},{"L":[]},{"NULL":true},{"BOOL":false}]}}`},
		sample{item: keys("wide number", nines) + "}", nullKey: "sk"},
		sample{item: keys("NUL", "1") + `,"v":{"S":"a\u0000\uffff"}}`, value: keys("NUL", "1") + `,"v":{"S":"a\ufffd\ufffd"}}`, original: true},
	)
	if kind == item.B {
		return append(all, sample{item: keys("\x00\xff\x00", "1") + "}"})
	}
	return append(all, sample{item: keys("a\x00", "1") + "}", value: keys("a\ufffd", "1") + "}", nullKey: "pk", original: true})
}

// TestRedshiftCluster is `make redshift-test`. TestRedshiftStandIn runs it against the stand-in.
func TestRedshiftCluster(t *testing.T) {
	text := os.Getenv(redshiftURLVariable)
	if text == "" {
		t.Skip("run make redshift-test URL=redshift://...")
	}
	endpoint, err := sqldb.ParseEndpoint(text)
	must.Succeed(t, err)
	if !endpoint.Redshift() {
		t.Fatal("the URL must start with redshift://")
	}
	u := must.Get(url.Parse(text))
	query := u.Query()
	for _, name := range []string{"staging", "iam_role", "staging_region", "staging_endpoint"} {
		query.Del(name)
	}
	query.Set("sslmode", cmp.Or(query.Get("sslmode"), "require"))
	u.RawQuery = query.Encode()
	modes := map[string]*sqldb.Endpoint{"INSERT": must.Get(sqldb.ParseEndpoint(u.String())), "COPY": endpoint}
	if u.Scheme = "postgres"; u.Port() == "" {
		u.Host += ":5439"
	}
	reader, err := pgconn.Connect(t.Context(), u.String())
	must.Succeed(t, err)
	defer reader.Close(context.Background())
	for _, mode := range []string{"INSERT", "COPY"} {
		for _, kind := range []item.Kind{item.S, item.B} {
			t.Run(fmt.Sprint(mode, "/", kind), func(t *testing.T) {
				if mode == "COPY" && endpoint.Bucket() == nil {
					t.Skip("the URL has no staging and iam_role")
				}
				exerciseRedshift(t, modes[mode], reader, kind)
			})
		}
	}
}

// exerciseRedshift takes a table with a random name through the life of an integration.
func exerciseRedshift(t *testing.T, endpoint *sqldb.Endpoint, reader *pgconn.PgConn, kind item.Kind) {
	ctx, id := t.Context(), strings.ToLower(rand.Text())
	open := func(owner string) (tableCopy, sqldb.Table) {
		table, err := sqldb.NewTable(owner+id, cmp.Or(os.Getenv(redshiftSchemaVariable), "public"), "redshift_test_"+id, &schema.Table{
			Partition: schema.KeyAttribute{Name: "pk", Kind: kind}, Sort: &schema.KeyAttribute{Name: "sk", Kind: item.N},
		})
		must.Succeed(t, err)
		t.Cleanup(func() { removeRedshiftTable(t, endpoint, table) })
		return connectCopy(t, endpoint, table), table
	}
	c, table := open("ia")
	samples := samplesAtLimits(kind)
	var items []string
	for _, s := range samples {
		items = append(items, s.item)
	}
	must.Succeed(t, c.Claim(ctx))
	s := c.stage(items...)
	must.Succeed(t, c.Stage(ctx, sqldb.Batch{Load: s.Load}, c.changes(items...)))
	must.Succeed(t, c.publish(s, len(items)))
	expectSamples(t, reader, table, samples)

	s = c.state()
	c.apply("-"+items[0], "-"+items[len(items)-1])
	expectSamples(t, reader, table, samples[1:len(samples)-1])
	_, err := c.Apply(ctx, s, s.Watermark+1, c.stream(nil, items[0]))
	c.refused(err, sqldb.ErrConflict)

	// Absent keys make the round large enough for COPY.
	for i := range 1000 {
		items = append(items, fmt.Sprintf(`-{"pk":{"%s":"AAAA"},"sk":{"N":"%d"}}`, kind, i))
	}
	c.apply(items...)
	expectSamples(t, reader, table, samples)

	must.Succeed(t, c.Release(ctx, false))
	c.refused(c.Stage(ctx, sqldb.Batch{Load: "gone"}, nil), sqldb.ErrLoadLost)
	successor, _ := open("ib")
	must.Succeed(t, successor.Reclaim(ctx))
	successor.load(items[:2]...)
	expectSamples(t, reader, table, samples[:2])
}

func connectCopy(t *testing.T, endpoint *sqldb.Endpoint, table sqldb.Table) tableCopy {
	t.Helper()
	conn, err := endpoint.Connect(t.Context(), table)
	must.Succeed(t, err)
	t.Cleanup(conn.Close)
	return tableCopy{conn, t}
}

func removeRedshiftTable(t *testing.T, endpoint *sqldb.Endpoint, table sqldb.Table) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	if bucket := endpoint.Bucket(); bucket != nil {
		if err := bucket.Sweep(ctx, table, 0); err != nil {
			t.Error(err)
		}
	}
	conn, err := endpoint.Connect(ctx, table)
	if err == nil {
		defer conn.Close()
		err = conn.Release(ctx, true)
	}
	if err != nil {
		t.Errorf("drop %[1]s and %[1]s_sync yourself: %v", table, err)
	}
}

// expectSamples compares all columns but the hash, in a form that ignores the order of attributes.
func expectSamples(t *testing.T, reader *pgconn.PgConn, table sqldb.Table, samples []sample) {
	t.Helper()
	parse := func(text string) item.Item {
		e, err := awsjson.EncodeItem([]byte(text))
		must.Succeed(t, err)
		return must.Get(e.Decode())
	}
	canonical := func(text string) string {
		if text == "" {
			return ""
		}
		return string(awsjson.AppendItem(nil, item.Encode(parse(text))))
	}
	describe := func(pk, sk string, altered bool, value, original string) string {
		if n, ok := new(big.Rat).SetString(sk); ok {
			sk = n.RatString()
		}
		return fmt.Sprintf("pk=%q sk=%s altered=%t value=%s original=%s", pk, sk, altered, canonical(value), canonical(original))
	}
	// PostgreSQL prefixes binary values, and Redshift does not.
	binary := func(text []byte) string {
		data, err := hex.DecodeString(strings.TrimPrefix(string(text), `\x`))
		must.Succeed(t, err)
		return string(data)
	}
	var got, want []string
	for _, s := range samples {
		it, original := parse(s.item), ""
		key := map[string]string{"pk": it.Get("pk").Str(), "sk": it.Get("sk").Number().String()}
		if delete(key, s.nullKey); s.original {
			original = s.item
		}
		want = append(want, describe(key["pk"], key["sk"], s.value+s.nullKey != "", cmp.Or(s.value, s.item), original))
	}
	query := fmt.Sprintf(`SELECT pk, sk, _altered, JSON_SERIALIZE_TO_VARBYTE("value"), _original FROM %q.%q`, table.Schema, table.Name)
	results, err := reader.Exec(t.Context(), query).ReadAll()
	must.Succeed(t, err)
	for _, row := range results[0].Rows {
		if slices.ContainsFunc(row, func(column []byte) bool { return column != nil && len(column) == 0 }) {
			t.Errorf("a column is empty instead of NULL: %.100q", row)
		}
		pk := string(row[0])
		if table.Keys[0].Kind == item.B {
			pk = binary(row[0])
		}
		got = append(got, describe(pk, string(row[1]), strings.HasPrefix(string(row[2]), "t"), binary(row[3]), string(row[4])))
	}
	for _, row := range want {
		if i := slices.Index(got, row); i >= 0 {
			got = slices.Delete(got, i, i+1)
		} else {
			t.Errorf("missing row: %.300s", row)
		}
	}
	if len(got) > 0 {
		t.Errorf("unexpected rows: %.300q", got)
	}
}
