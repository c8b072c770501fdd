package sqldb

import "fmt"

// plainColumn stores the view's item, since converting it costs far more than a query that reads it.
// The database generates it, so it is also right for writers that do not know it.
const plainColumn = "_plain_item"

// plainFunction converts a value from DynamoDB JSON to plain JSON. jsonb holds numbers as numeric,
// so they stay exact. A map converts its strings and numbers itself, because a call costs far more.
const plainFunction = `CREATE OR REPLACE FUNCTION %[1]s(v jsonb) RETURNS jsonb LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE AS $$
BEGIN
	IF v ? 'S' THEN
		RETURN v->'S';
	ELSIF v ? 'N' THEN
		RETURN to_jsonb((v->>'N')::numeric);
	ELSIF v ? 'M' THEN
		RETURN (SELECT coalesce(jsonb_object_agg(key, coalesce(value->'S', to_jsonb((value->>'N')::numeric), %[1]s(value))), '{}') FROM jsonb_each(v->'M'));
	ELSIF v ? 'L' THEN
		RETURN (SELECT coalesce(jsonb_agg(%[1]s(e) ORDER BY i), '[]') FROM jsonb_array_elements(v->'L') WITH ORDINALITY AS l(e, i));
	ELSIF v ? 'NS' THEN
		RETURN (SELECT jsonb_agg(e::numeric ORDER BY i) FROM jsonb_array_elements_text(v->'NS') WITH ORDINALITY AS l(e, i));
	END IF;
	RETURN coalesce(v->'BOOL', v->'B', v->'SS', v->'BS', 'null');
END $$`

// storePlain adds plainColumn to a staging table. It is never added to a target: that rewrites the
// table, which blocks queries and shows no rows to those with an older snapshot.
func (x *tx) storePlain(staging string) {
	if !x.dialect.plainView || len(x.run("SELECT 1 WHERE current_setting('server_version_num')::int < 120000").rows) > 0 {
		return // no generated columns
	}
	x.run(fmt.Sprintf(plainFunction, x.table.function()))
	// Rows double in size, and so does the size from which they are compressed.
	x.run("ALTER TABLE " + staging + " SET (toast_tuple_target = 4080)")
	x.bulk("ALTER TABLE " + staging + " ADD IF NOT EXISTS " + quote(plainColumn) + " jsonb GENERATED ALWAYS AS (" + x.table.plainItem() + ") STORED")
}

func (t Table) plainItem() string {
	return t.function() + `(jsonb_set('{}', '{M}', ` + quote(valueColumn) + "))"
}

// createView defines the view of the target with the given OID.
func (x *tx) createView(oid int64) {
	t, plain := x.table, quote(plainColumn)
	if len(x.run("SELECT 1 FROM pg_catalog.pg_attribute WHERE attrelid = $1 AND attname = $2 AND atthasdef", oid, plainColumn).rows) == 0 {
		x.run(fmt.Sprintf(plainFunction, t.function()))
		plain = t.plainItem()
	}
	x.run(fmt.Sprintf("CREATE OR REPLACE VIEW %s AS SELECT %s, %s AS item FROM %s", t.view(), t.keyColumns(), plain, t.target()))
	x.mark("VIEW", t.view())
}

// dropUnusedFunction keeps the function for a target that stays, under any name.
func (x *tx) dropUnusedFunction() {
	const users = "SELECT 1 FROM pg_catalog.pg_depend WHERE refclassid = 'pg_catalog.pg_proc'::regclass AND refobjid = to_regprocedure($1)"
	if function := x.table.function() + "(jsonb)"; x.dialect.plainView && len(x.run(users, function).rows) == 0 {
		x.run("DROP FUNCTION IF EXISTS " + function)
	}
}

// inheritFunction takes over the function of the target's previous owner.
func (x *tx) inheritFunction(owner string) {
	previous := x.table
	previous.Owner = owner
	function := previous.function() + "(jsonb)"
	if x.dialect.plainView && len(x.run("SELECT 1 WHERE to_regprocedure($1) IS NOT NULL", function).rows) > 0 {
		x.run("ALTER FUNCTION " + function + " RENAME TO " + quote(functionPrefix+x.table.Owner))
		x.run(fmt.Sprintf(plainFunction, x.table.function())) // it calls itself by name
	}
}
