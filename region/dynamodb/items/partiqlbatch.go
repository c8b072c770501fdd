package items

import (
	"cmp"
	"context"
	"sync"

	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/region/dynamodb/throttle"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/expr/partiql"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// maxStatements is how many statements a batch may have.
const maxStatements = 25

// batchStatement is one single-item statement of a batch, with its result.
type batchStatement struct {
	statement
	key        []byte
	cmd        *command.Command // of a write
	projection *expr.Projection // of a read
	access     throttle.Access

	ran      bool
	size     int // of the item that was read
	found    item.Encoded
	consumed units
	err      error
}

type batchExecuteRequest struct {
	parts    []*batchStatement
	capacity awsjson.Text
}

func readBatchExecuteRequest(body []byte) (*batchExecuteRequest, error) {
	in := new(batchExecuteRequest)
	r := awsjson.NewReader(body)
	r.UseOlderWords()
	for r.Struct("BatchExecuteStatementInput") {
		switch string(r.Name()) {
		case "Statements":
			for r.List() {
				if r.SkipSurplus(len(in.parts)) {
					continue
				}
				part := new(batchStatement)
				for r.Struct("BatchStatementRequest") {
					if !part.read(r) {
						r.Skip()
					}
				}
				in.parts = append(in.parts, part)
			}
		case "ReturnConsumedCapacity":
			in.capacity = r.Text()
		default:
			r.Skip()
		}
	}
	return in, r.End()
}

func (in *batchExecuteRequest) check() error {
	var c validate.Set
	requireStatements(&c, len(in.parts), "statements", maxStatements)
	for i, part := range in.parts {
		part.require(&c, memberAt("statements", i))
	}
	c.Enum(in.capacity, "returnConsumedCapacity", returnConsumedCapacity)
	return c.Err()
}

// prepare parses a statement and finds its item.
func (s *batchStatement) prepare(a *API) error {
	if err := s.parse(); err != nil {
		return err
	}
	if err := s.locate(a); err != nil {
		return err
	}
	var err error
	switch s.Verb {
	case partiql.Exists:
		return awsjson.Validationf("EXISTS() is for transactions only")
	case partiql.Select:
		s.key, s.projection, err = s.single("Select statements within BatchExecuteStatement must specify the primary key in the where clause.")
		return err
	}
	if s.cmd, err = s.command(); err == nil {
		s.key = s.cmd.Key
	}
	return err
}

// single returns the key of the only item that a SELECT reads, and its projection. other is the error message if it
// may read several.
func (s *statement) single(other string) ([]byte, *expr.Projection, error) {
	if s.HasIndex || len(s.Order) > 0 {
		return nil, nil, awsjson.Validationf("%s", other)
	}
	key, _, err := s.pointKey(other)
	if err != nil {
		return nil, nil, err
	}
	if err := keysWhole(s.view, s.Where.Paths()); err != nil {
		return nil, nil, err
	}
	projection, err := s.columns()
	return key, projection, err
}

// together rejects statements that cannot be combined in one batch.
func (in *batchExecuteRequest) together() error {
	seen := map[string]bool{}
	reads, writes := false, false
	for _, s := range in.parts {
		if s.Statement != nil {
			reads = reads || s.Verb == partiql.Select
			writes = writes || s.Verb != partiql.Select
		}
		if s.err != nil {
			continue
		}
		id := s.view.table.ID + "/" + string(s.key)
		if seen[id] {
			return awsjson.Validationf("Provided list of item keys contains duplicates")
		}
		seen[id] = true
	}
	if reads && writes {
		return awsjson.Validationf("A batch cannot contain both read and write statements")
	}
	return nil
}

func (a *apiCall) batchExecuteStatement(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
	in, err := readBatchExecuteRequest(r.Body)
	if err != nil {
		return dst, err
	}
	if err := in.check(); err != nil {
		return dst, err
	}
	for _, s := range in.parts {
		s.err = s.prepare(a.API)
		a.noteVerb(&s.statement)
	}
	if err := cmp.Or(a.tableCheck.Refusal(), in.together()); err != nil {
		return dst, err
	}
	for _, s := range in.parts {
		if s.err == nil {
			a.plan(s.view.table, s.cmd)
		}
	}
	if err := a.enter(); err != nil {
		return dst, err
	}
	if err := a.reserveStatements(ctx, in); err != nil {
		return dst, err
	}
	// Admission moves the request's charges in memory, so it ends before a statement can settle its own.
	for _, s := range in.parts {
		if s.err == nil {
			a.admitStatement(s)
		}
	}
	var wg sync.WaitGroup
	for _, s := range in.parts {
		if s.err == nil {
			wg.Go(func() { a.run(ctx, s, in.capacity) })
		}
	}
	wg.Wait()
	size := 0
	for _, s := range in.parts {
		size += len(s.found)
	}
	return in.appendResponse(growFor(dst, size)), nil
}

// reserveStatements reserves memory for the items of a batch, before any statement runs.
func (a *apiCall) reserveStatements(ctx context.Context, in *batchExecuteRequest) error {
	var writes []router.TableCommand
	read := 0
	for _, s := range in.parts {
		switch {
		case s.err != nil:
		case s.cmd != nil:
			writes = append(writes, router.TableCommand{Table: s.view.table, Command: s.cmd})
		default:
			read += a.sizes.estimate(s.view.table)
		}
	}
	if writes == nil {
		return a.memory.Reserve(ctx, read)
	}
	return a.reserveWrites(ctx, len(writes)*limits.MaxItemSize, in.capacity, writes...)
}

// admitStatement sets the error of a statement of a batch that may not run.
func (a *apiCall) admitStatement(s *batchStatement) {
	s.ran = true
	s.access = readOf(s.view.table, s.key, s.consistent.Value)
	if s.cmd != nil {
		s.access = writeOf(s.view.table, s.cmd)
	}
	s.err = a.admit(&s.access)
}

// run carries out a statement of a batch.
func (a *apiCall) run(ctx context.Context, s *batchStatement, capacity awsjson.Text) {
	if s.cmd != nil {
		s.found, s.consumed, s.err = a.change(ctx, &s.statement, &s.access, capacity)
		return
	}
	var found item.Encoded
	if found, s.size, s.err = a.get(ctx, &s.access, s.consistent.Value, a.getInBatch); s.err != nil {
		return
	}
	s.consumed = units{table: readUnits(s.size, s.consistent.Value)}
	s.found, s.err = s.shown(found, s.projection)
}

// shown returns a SELECT's columns of an item, or nil if the item does not satisfy the WHERE clause.
func (s *statement) shown(found item.Encoded, projection *expr.Projection) (item.Encoded, error) {
	if found == nil {
		return nil, nil
	}
	ok, err := s.Where.Match(found)
	if err != nil || !ok {
		return nil, err
	}
	if projection != nil {
		if found, err = projection.Apply(found); err != nil {
			return nil, err
		}
	}
	return s.show(found)
}

// statementCodes maps exception names to the error codes of a batch.
var statementCodes = map[string]string{
	"ValidationException":                      "ValidationError",
	"ConditionalCheckFailedException":          "ConditionalCheckFailed",
	"DuplicateItemException":                   "DuplicateItem",
	"ResourceNotFoundException":                "ResourceNotFound",
	"TransactionConflictException":             "TransactionConflict",
	"ItemCollectionSizeLimitExceededException": "ItemCollectionSizeLimitExceeded",
	"ProvisionedThroughputExceededException":   "ProvisionedThroughputExceeded",
	"ThrottlingException":                      "ThrottlingError",
	"AccessDeniedException":                    "AccessDenied",
	"ReadOnlyRegionException":                  "AccessDenied", // the codes are an enumeration in the SDKs
}

func (in *batchExecuteRequest) appendResponse(dst []byte) []byte {
	var uses []tableUse
	w := writer{b: dst}
	w.begin()
	w.member("Responses")
	w.b = append(w.b, '[')
	for i, s := range in.parts {
		if i > 0 {
			w.b = append(w.b, ',')
		}
		w.begin()
		if s.err != nil {
			w.fault(awsjson.ExceptionOf(s.err))
		}
		if s.ran {
			w.member("TableName")
			w.b = awsjson.AppendString(w.b, s.Table)
			w.item("Item", s.found)
		}
		w.end()
		if s.ran && s.err == nil {
			var use *tableUse
			act := s.action(s.key)
			uses, use = useOf(uses, &act)
			use.units.add(s.consumed)
		}
	}
	w.b = append(w.b, ']')
	w.consumedByTable(in.capacity, len(uses), func(i int) (string, units) { return uses[i].name, uses[i].units })
	w.end()
	return w.b
}

// fault writes the error of one statement.
func (w *writer) fault(x *awsjson.Exception) {
	w.member("Error")
	w.begin()
	w.member("Code")
	w.b = awsjson.AppendString(w.b, cmp.Or(statementCodes[x.Name], "InternalServerError"))
	w.member("Message")
	w.b = awsjson.AppendString(w.b, x.Message)
	w.item("Item", x.Item)
	w.end()
}
