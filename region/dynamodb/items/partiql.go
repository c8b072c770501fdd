package items

import (
	"context"
	"errors"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/request"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/expr/partiql"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// maxStatement is the maximum length of a statement.
const maxStatement = limits.MaxStatementSize

// statement is a PartiQL statement, in the form that all three operations share.
type statement struct {
	text       awsjson.Text
	parameters []item.Value
	invalid    error // of a parameter
	consistent awsjson.Flag
	onFailure  awsjson.Text

	*partiql.Statement
	view view
}

// read decodes the current JSON member of r. It reports false if a statement has no such member.
func (s *statement) read(r *awsjson.Reader) bool {
	switch string(r.Name()) {
	case "Statement":
		s.text = r.Text()
	case "Parameters":
		s.parameters, s.invalid = r.ValueList()
	case "ConsistentRead":
		s.consistent = r.Flag()
	case "ReturnValuesOnConditionCheckFailure":
		s.onFailure = r.Text()
	default:
		return false
	}
	return true
}

// require records the statement's violations of the API model's constraints. at is the statement's path in its
// request.
func (s *statement) require(c *validate.Set, at string) {
	c.Present(s.text.Set, at+"statement")
	c.Length(s.text, at+"statement", 1, maxStatement)
	c.Require(s.parameters == nil || len(s.parameters) > 0, at+"parameters", "'[]'", "Member must have length greater than or equal to 1")
	c.Enum(s.onFailure, at+"returnValuesOnConditionCheckFailure", returnOnFailure)
}

// parse reads the statement's text.
func (s *statement) parse() (err error) {
	if s.invalid != nil {
		return s.invalid
	}
	s.Statement, err = partiql.Parse(s.text.Value, s.parameters)
	return err
}

// locate finds the statement's table and index.
func (s *statement) locate(a *API) error {
	t, err := a.tableWithIndex(s.Table, s.Index)
	if err != nil {
		return err
	}
	s.view = view{table: t}
	if !s.HasIndex {
		return nil
	}
	x := t.Index(s.Index)
	switch {
	case s.Verb != partiql.Select && s.Verb != partiql.Exists:
		return awsjson.Validationf("This operation is not supported on an index")
	case x == nil && t.VectorIndex(s.Index) != nil:
		return notSearched(s.Index)
	case x == nil:
		return awsjson.Validationf("The table does not have the specified index")
	case len(x.Partition) > 1 || len(x.Sort) > 1:
		return awsjson.Validationf("PartiQL statements cannot be executed on tables with multi-attribute HASH keys or multi-attribute RANGE keys.")
	case !x.Local && s.consistent.Value:
		return awsjson.Validationf("Strongly consistent read is not supported on Global Secondary Indexes")
	case x.Building:
		return awsjson.Validationf("Cannot read from backfilling global secondary index: %s", x.Name)
	}
	s.view.index = x
	return nil
}

// keysOf returns the names of the partition key and the sort key, if any.
func keysOf(keys []schema.KeyAttribute) (partition, sort expr.KeyName) {
	if len(keys) > 1 {
		sort = expr.KeyName(keys[1])
	}
	return expr.KeyName(keys[0]), sort
}

// point returns the key of the only item that the statement can match. It reports false if the WHERE clause does
// not determine one.
func (s *statement) point() (key item.Item, ok bool, err error) {
	keys := view{table: s.view.table}.keys()
	partition, sort := keysOf(keys)
	places, _, err := s.Where.KeyRanges(partition, sort)
	if err != nil || len(places) == 0 {
		return item.Item{}, false, err
	}
	for i, place := range places {
		found := item.NewItem(item.Attribute{Name: partition.Name, Value: place.Partition})
		for _, t := range place.Sort {
			if t.Op == expr.KeyEQ {
				found = found.With(t.Name, t.Value)
			}
		}
		if found.Len() != len(keys) || i > 0 && !found.Equal(key) {
			return item.Item{}, false, nil
		}
		key = found
	}
	return key, true, nil
}

// pointKey returns the encoded result of point. other is the error message if there is none.
func (s *statement) pointKey(other string) ([]byte, item.Encoded, error) {
	key, ok, err := s.point()
	var wrongType *expr.KeyTypeError
	switch {
	case errors.As(err, &wrongType):
		return nil, nil, &schemaError{err, keyMismatch}
	case err != nil:
		return nil, nil, err
	case !ok && (s.Verb == partiql.Update || s.Verb == partiql.Delete):
		return nil, nil, &schemaError{awsjson.Validationf("%s", other), keyMismatch}
	case !ok:
		return nil, nil, awsjson.Validationf("%s", other)
	}
	encoded := item.Encode(key)
	b, err := request.Key(&s.view.table.Table, encoded)
	return b, encoded, asSchemaError(err)
}

const keyMismatch = "The provided key element does not match the schema"

// schemaError marks the error of a statement whose key or item does not fit its table's schema.
// It cancels a transaction, with reason as the statement's cancellation reason.
type schemaError struct {
	error
	reason string
}

func (e *schemaError) Unwrap() error { return e.error }

// asSchemaError marks the errors that also cancel a TransactWriteItems. It returns others as they are.
func asSchemaError(err error) error {
	if err == nil || isInvalid(err) {
		return err
	}
	return &schemaError{err, awsjson.ExceptionOf(err).Message}
}

// executeRequest is a request of ExecuteStatement.
type executeRequest struct {
	statement
	limit           awsjson.Int
	token, capacity awsjson.Text
}

func readExecuteRequest(body []byte) (*executeRequest, error) {
	in := new(executeRequest)
	r := awsjson.NewReader(body)
	r.UseOlderWords()
	for r.Struct("ExecuteStatementInput") {
		switch string(r.Name()) {
		case "Limit":
			in.limit = r.Int("Long")
		case "NextToken":
			in.token = r.Text()
		case "ReturnConsumedCapacity":
			in.capacity = r.Text()
		default:
			if !in.read(r) {
				r.Skip()
			}
		}
	}
	return in, r.End()
}

func (in *executeRequest) check() error {
	var c validate.Set
	in.require(&c, "")
	c.AtLeast(in.limit, "limit", 1)
	c.Length(in.token, "nextToken", 1, maxNextToken)
	c.Enum(in.capacity, "returnConsumedCapacity", returnConsumedCapacity)
	return c.Err()
}

func (a *apiCall) executeStatement(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
	in, err := readExecuteRequest(r.Body)
	if err != nil {
		return dst, err
	}
	if err := in.check(); err != nil {
		return dst, err
	}
	if err := in.parse(); err != nil {
		return dst, err
	}
	a.noteVerb(&in.statement)
	if err := in.locate(a.API); err != nil {
		return dst, err
	}
	switch in.Verb {
	case partiql.Select:
		return a.selectItems(ctx, in, dst)
	case partiql.Exists:
		return dst, awsjson.Validationf("EXISTS() is for transactions only")
	}
	if in.token.Set {
		return dst, awsjson.Validationf("NextToken does not match request")
	}
	cmd, err := in.command()
	if err != nil {
		return dst, err
	}
	if err := a.reserveWrites(ctx, item.MaxSize, in.capacity, router.TableCommand{Table: in.view.table, Command: cmd}); err != nil {
		return dst, err
	}
	x := writeOf(in.view.table, cmd)
	if err := a.admit(&x); err != nil {
		return dst, err
	}
	found, consumed, err := a.change(ctx, &in.statement, &x, in.capacity)
	if err != nil {
		return dst, err
	}
	items := []item.Encoded{}
	if !isEmpty(found) {
		items = append(items, found)
	}
	w := writer{b: dst}
	w.begin()
	w.consumed(in.capacity, in.Table, consumed)
	w.member("Items")
	w.b = awsjson.AppendItems(w.b, items)
	w.end()
	return w.b, nil
}

// columns returns the projection to the attributes that contain the statement's columns, or nil for all.
func (s *statement) columns() (*expr.Projection, error) {
	if s.Columns == nil {
		return nil, nil
	}
	if err := keysWhole(s.view, s.Columns); err != nil {
		return nil, err
	}
	var paths []item.Path
	titles := map[string]bool{}
	for _, column := range s.Columns {
		if title := titleOf(column); titles[title] {
			return nil, awsjson.Validationf("Two columns are called %s", title)
		} else {
			titles[title] = true
		}
		if top := column[:1]; !slices.ContainsFunc(paths, top.Equal) {
			paths = append(paths, top)
		}
	}
	return expr.NewProjection(paths)
}

// titleOf returns a column's name in the response: its path, starting at the last name.
func titleOf(column item.Path) string {
	last := len(column) - 1
	for !column[last].IsName() {
		last--
	}
	title := column[last].Name
	for _, index := range column[last+1:] {
		title += index.String()
	}
	return title
}

// show extracts the statement's columns from an item.
func (s *statement) show(e item.Encoded) (item.Encoded, error) {
	if !slices.ContainsFunc(s.Columns, func(p item.Path) bool { return len(p) > 1 }) {
		return e, nil
	}
	it, err := e.Decode()
	if err != nil {
		return nil, err
	}
	var shown []item.Attribute
	for _, column := range s.Columns {
		if v, ok := it.At(column); ok {
			shown = append(shown, item.Attribute{Name: titleOf(column), Value: v})
		}
	}
	return item.Encode(item.NewItem(shown...)), nil
}

// errDuplicate is the error for an INSERT of an item that already exists.
func errDuplicate() error {
	return awsjson.NewException("DuplicateItemException", "%s", duplicateItem)
}

const duplicateItem = "Duplicate primary key exists in table"

// failed converts the error of a write to its PartiQL equivalent.
func (s *statement) failed(err error) error {
	if s.Verb == partiql.Insert && storage.KindOf(err) == storage.ConditionalCheckFailed {
		return errDuplicate()
	}
	return err
}
