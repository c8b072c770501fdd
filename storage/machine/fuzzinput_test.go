package machine

import (
	"fmt"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// fuzzInput turns bytes into commands. Each byte is one choice, so a short input reaches
// every limit, and a mutation changes one aspect of a command.
type fuzzInput struct {
	loads  bool // generate Load commands
	rest   []byte
	millis int64
	// epoch also numbers the indexes, as their IDs are never used again.
	epoch   uint64
	indexes []index.Definition
	// target is the partition's state, if the log is that of an import.
	target *layout.Meta
	// journal is set if the log has journal commands and commit times.
	journal *journal.State
}

func (in *fuzzInput) below(n int) int {
	if len(in.rest) == 0 {
		return 0
	}
	b := in.rest[0]
	in.rest = in.rest[1:]
	return int(b) % n
}

// chance is true for one byte in n, and false after the end of the input.
func (in *fuzzInput) chance(n int) bool { return in.below(n) == n-1 }

func choose[T any](in *fuzzInput, options ...T) T { return options[in.below(len(options))] }

// label is a string that Roundtable itself supplies, and rarely one that it never would.
func (in *fuzzInput) label(usual ...string) string {
	if in.chance(64) {
		return strings.Repeat("x", choose(in, 0, 8<<10, 8<<10+1, 17<<10, 6<<20))
	}
	return choose(in, usual...)
}

func (in *fuzzInput) key() []byte {
	if in.chance(32) {
		return make([]byte, choose(in, 0, 1, 8<<10+1, 15<<10, 15<<10+1, 17<<10))
	}
	key := item.AppendKey(make([]byte, 8), item.String(choose(in, "a", strings.Repeat("\x00", 2048))))
	return append(key, choose[byte](in, 0, 0, 0, 1))
}

func repeated(v item.Value, n int) item.Value { return item.List(slices.Repeat([]item.Value{v}, n)) }

// tinySets is the list with the longest encoding for its size.
func tinySets(n int) item.Value {
	set, _ := item.StringSet([]string{""})
	return repeated(set, n)
}

func (in *fuzzInput) value() item.Value {
	switch in.below(8) {
	case 1, 2, 3:
		return item.String(strings.Repeat(choose(in, "x", "\x00"), choose(in, 0, 512, 1024, 1025, 2048, 2049, 8000, 20_000)))
	case 4:
		return item.Num(item.NumberFromInt(in.millis/1000 + choose[int64](in, -1, 10, 1<<50)))
	case 5:
		set, _ := item.StringSet([]string{"a", choose(in, "b", "c")})
		return set
	case 6:
		v := item.Null()
		for range choose(in, 1, 2, item.MaxDepth-1) {
			v = repeated(v, 1)
		}
		return v
	}
	return item.String(choose(in, "a", "b"))
}

func (in *fuzzInput) item() item.Encoded {
	var it item.Item
	switch in.below(24) {
	case 1, 2:
		it = it.With("l", repeated(item.Null(), choose(in, 20_000, 200_000)))
	case 3, 4:
		it = it.With("l", tinySets(choose(in, 174_500, 174_500, 174_600, item.MaxSize-4)))
	case 5, 6:
		it = it.With("l", item.String(strings.Repeat("x", item.MaxSize-choose(in, 9000, 1, 0))))
	case 7, 8:
		size := choose(in, 256, 257, 1024)
		for i, name := range "abcdefgh" {
			it = it.With(string(name), item.String(strings.Repeat("\x00", size*(2-i/4))))
		}
	case 9:
		attrs := []item.Attribute{{Name: "g", Value: in.value()}}
		for i := range choose(in, 600, 50_000) {
			attrs = append(attrs, item.Attribute{Name: fmt.Sprint(i), Value: item.Null()})
		}
		it = item.NewItem(attrs...)
	default:
		it = it.With("g", in.value()).With(choose(in, "a", "l", "t"), in.value())
		if len(in.rest)%2 == 0 {
			it = it.With("v", repeated(item.Num(item.NumberFromInt(in.millis)), 2))
		}
	}
	return item.Encode(it)
}

// clauses repeats a clause, with a distinct attribute name for each "@".
func clauses(clause, separator string, n int) string {
	all := make([]string, n)
	for i := range all {
		all[i] = strings.ReplaceAll(clause, "@", fmt.Sprintf("%c%d", 'A'+i%26, i/26))
	}
	return strings.Join(all, separator)
}

func (in *fuzzInput) bindings() *expr.Bindings {
	return &expr.Bindings{Values: map[string]item.Value{":v": in.value()}}
}

// update and condition are nil where the value does not suit the expression.
func (in *fuzzInput) update() *expr.Update {
	if in.chance(16) {
		a := expr.Assignment{Attribute: "l", Action: choose(in, "ADD", "PUT", "DELETE"), Value: in.value()}
		u, _ := expr.UpdateOf(slices.Repeat([]expr.Assignment{a}, choose(in, 1, 50)))
		return u
	}
	src := choose(in, "SET g=:v", "SET a=:v", "SET g=l", "REMOVE g,l[0]", "ADD a :v", "DELETE a :v", "SET l[1]=l",
		"SET l=list_append(l,l)", "SET t=if_not_exists(t,:v)+:v", "SET "+clauses("@=l", ",", 520),
		"SET "+clauses("@=list_append(l,l)", ",", 50), "SET "+clauses("@=l", ",", 3)+",a=absent")
	u, err := expr.ParseUpdate(src, in.bindings())
	if err != nil {
		return nil
	}
	return u
}

func (in *fuzzInput) condition() *expr.Condition {
	clause := choose(in, "attribute_exists(l)", "g<>:v", "l=a", "contains(l,:v)", "size(l)<size(g)", "l IN (@,:v,l[0])")
	c, _ := expr.ParseCondition(clauses(clause, choose(in, " OR ", " AND "), choose(in, 1, 20)), in.bindings())
	return c
}

func stringKeys(names string) (attrs []schema.KeyAttribute) {
	for _, name := range names {
		attrs = append(attrs, schema.KeyAttribute{Name: string(name), Kind: item.S})
	}
	return attrs
}

func (in *fuzzInput) settings() command.Settings {
	in.epoch++
	keys := choose(in, [2]string{"g", ""}, [2]string{"a", "g"}, [2]string{"abcd", "efgh"}, [2]string{"l", ""})
	d := index.Definition{ID: uint16(in.epoch), Name: "index", Partition: stringKeys(keys[0]), Sort: stringKeys(keys[1]),
		Local: in.chance(4), ProjectsAll: in.chance(2), Projected: []string{"g", in.label("l")}}
	if in.chance(32) {
		d.Partition = choose(in, nil, []schema.KeyAttribute{{Name: "l", Kind: item.L}})
	}
	kept := in.indexes[min(in.below(2), len(in.indexes)):]
	return command.Settings{Epoch: in.epoch, Indexes: append(slices.Clone(kept), d), TTLAttribute: choose(in, "", "t"),
		MergeAttributes: in.epoch%4 != 0, RevisedMerge: in.epoch%2 != 0, ExpiredValues: in.epoch%3 != 0, Counters: []string{"a", "t"},
		Stream:        command.StreamSettings{ID: uint64(in.below(3)), View: command.ViewBoth, RetentionMillis: choose[int64](in, 0, 1)},
		ConflictLimit: in.epoch % 3, Vectors: in.vectors()}
}

// vectors follows from the epoch, so that it takes no byte of the input.
func (in *fuzzInput) vectors() []index.Vector {
	all := []index.Vector{
		{ID: 1000, Name: "whole", Attribute: "v", Dimensions: 2, Distance: schema.Cosine},
		{ID: 1001, Name: "hashed", Attribute: "v", Dimensions: 2, Distance: schema.Euclidean, Hash: &stringKeys("g")[0], Projected: []string{"g", "v"}},
		{ID: 1002, Name: "invalid items", Attribute: "l", Dimensions: 1, Distance: schema.DotProduct, Filters: stringKeys("at")},
		{ID: 1003, Name: "invalid definition", Attribute: "v", Dimensions: 1 << 20, Distance: schema.Cosine},
	}
	return all[:[...]int{0, 1, 0, 2, 0, 3, 0, 4}[in.epoch%8]]
}

func (in *fuzzInput) txn() *command.Txn {
	place := command.ItemRef{Table: in.label("t"), Key: in.key()}
	t := &command.Txn{
		ID: command.NewTxnID(in.millis-in.millis%60_000, [8]byte{choose[byte](in, 0, 0, 0, 1)}), Primary: place,
		Token: []byte(in.label("", "token")), Digest: []byte(in.label("a", "b")),
		Decision: choose(in, command.Committed, command.Aborted, command.Undecided), Force: in.chance(2),
	}
	t.Others = slices.Repeat([]command.ItemRef{{Table: "t", Key: place.Key}}, choose(in, 0, 0, 1, 1, 2, 2, 99, 700))
	if in.journal != nil {
		t.Millis = choose(in, 0, 1, in.millis-1, in.millis, in.millis+500, -1)
	}
	return t
}

// operation is a Put, Update, Delete or Check.
func (in *fuzzInput) operation(kind command.Kind) command.Command {
	c := command.Command{Kind: kind, Key: in.key(), Return: command.Return(in.below(5)), ReturnOnFailure: in.chance(2)}
	switch kind {
	case command.Put:
		c.Item = in.item()
	case command.Update:
		c.Item, c.Update = doc("pk", "a"), in.update()
	}
	if in.chance(4) {
		c.Condition = in.condition()
	}
	return c
}

// importBatch usually continues at the target's cursor.
func (in *fuzzInput) importBatch() *command.ImportBatch {
	m := in.target
	b := &command.ImportBatch{Next: command.ImportCursor{Step: choose[uint64](in, 1, 1, 1, 1, 2, 0), Key: in.key(), Done: in.chance(8)}}
	if m.Import != nil {
		b.Next.Step += m.Import.Step
	}
	for range in.below(3) {
		b.Items = append(b.Items, command.ImportItem{Key: in.key(), Item: choose(in, in.item(), nil)})
	}
	if m.Settings == nil && !in.chance(8) {
		return b
	}
	b.FirstEvent = choose(in, 1, 1, m.FirstEvent+1, m.NextEvent, m.NextEvent+5, 0, 1<<63-1)
	e := command.ImportEvent{Kind: choose[uint8](in, 1, 2, 3, 1, 2, 3, 4), Millis: choose(in, in.millis, 0, in.millis+1<<30), Key: []byte("key")}
	b.Events = slices.Repeat([]command.ImportEvent{e}, choose(in, 0, 1, 2, command.MaxImportRecords-1))
	if in.chance(2) {
		e.Key, e.Old, e.New = in.key(), in.item(), in.item()
		b.Events = append(b.Events, e)
	}
	b.Next.Event = max(m.NextEvent, b.FirstEvent) + uint64(len(b.Events))
	for range in.below(3) {
		b.Streams = append(b.Streams, command.ImportStream{
			ID: uint64(in.below(3)), View: command.StreamView(in.below(6)), First: uint64(in.below(3)), End: choose(in, 0, 1, b.Next.Event),
		})
	}
	return b
}

// journalRequest usually has the revision and a cursor that the partition accepts.
func (in *fuzzInput) journalRequest() command.JournalRequest {
	s := in.journal
	j := command.JournalRequest{
		Op: choose(in, command.JournalRegister, command.JournalAdvance, command.JournalOp(in.below(9))), Name: in.label("a", "a", "b"),
		OldImages: in.chance(2), State: []byte(in.label("state")), MaxBacklog: choose[uint64](in, 0, 1000, 1<<64-1),
		Millis: choose(in, s.Resolved, s.Resolved, in.millis+100, 1<<48-1, -1), Revision: s.Revision, Epoch: s.Position(s.End.Seq).Epoch,
		Cursor: choose(in, s.End, s.End, command.JournalOffset{Block: 1, Seq: 1, Bytes: 1}, command.JournalOffset{Block: 1 << 63}),
	}
	if j.Op == command.JournalDrop {
		j.Gap = command.GapReason(in.below(6))
	}
	if j.Op == command.JournalSetAttributes {
		j.Attributes = choose(in, []string{"g"}, []string{"n", "v"}, nil)
	}
	return j
}

func (in *fuzzInput) command() command.Command {
	if in.journal != nil && in.chance(4) {
		return journaling(in.journalRequest())
	}
	if in.loads && in.chance(2) {
		b := &command.LoadBatch{End: in.chance(12)}
		for range in.below(4) {
			b.Items = append(b.Items, command.ImportItem{Key: in.key(), Item: in.item()})
		}
		return command.Command{Kind: command.Load, Load: b}
	}
	// Only an unused partition accepts the first batch.
	if in.target != nil && (in.target.Import == nil || in.chance(2)) {
		if in.target.Settings == nil && in.chance(2) {
			return command.Command{Kind: command.Configure, Settings: in.settings()}
		}
		if in.target.Import != nil && in.chance(4) {
			token := command.ImportToken{Key: in.key(), AgeMillis: choose(in, 0, TokenWindow-1, TokenWindow, in.millis), Digest: []byte(in.label("a"))}
			return command.Command{Kind: command.ImportTokens, Tokens: slices.Repeat([]command.ImportToken{token}, 1+in.below(3))}
		}
		return command.Command{Kind: command.Import, Import: in.importBatch()}
	}
	// The range includes kinds that do not exist.
	kind := choose(in, command.Put, command.Put, command.Update, command.Update, command.Merge, command.Configure, 0, 0, 0, 0, 0)
	if kind == 0 {
		kind = command.Kind(in.below(22))
	}
	if kind >= 20 {
		kind = command.ResetVersion
	}
	c := command.Command{Kind: kind}
	switch kind {
	case command.Put, command.Update, command.Delete, command.Check:
		if c = in.operation(kind); in.chance(5) {
			c.Txn = in.txn()
		} else if kind == command.Put && c.Return == command.ReturnUpdatedNew { // takes no input, so the corpus keeps its meaning
			c.Deadline = in.millis - int64(len(c.Item)%2)
		}
	case command.Transact:
		for range in.below(4) {
			c.Ops = append(c.Ops, in.operation(command.Put+command.Kind(in.below(4))))
		}
		if in.chance(2) {
			c.Txn = in.txn()
		}
	case command.Merge, command.Forget:
		c.Key, c.Version = in.key(), at(in.millis+choose[int64](in, 1, -1, 0, 1<<47), in.label("us", "ap"))
		c.Saw = choose(in, nil, []byte{}, []byte{}, hlc.Version{Time: 1, Region: in.label(home)}.Append(nil))
		if !in.chance(4) {
			c.Item = in.item()
		}
	case command.Consumer:
		c = consumer(command.ConsumerOp(in.below(4)), in.label(RegionPrefix+"us"), uint64(in.below(8)), in.label(""))
	case command.Configure:
		c.Settings = in.settings()
	case command.ResetVersion:
		c.Key, c.Reset = in.key(), command.ResetRequest{LeadMillis: choose[int64](in, 0, 1000, command.FutureMillis), TakeOver: in.chance(2)}
	case command.Commit, command.Resolve, command.Finish:
		c.Key, c.Txn = in.key(), in.txn()
		if kind == command.Resolve && len(c.Txn.Token) > 0 && c.Txn.Decision == command.Aborted { // takes no input either
			if c.Kind = command.CancelToken; c.Txn.Force {
				c.Kind = command.ReopenToken
			}
		} else if kind == command.Resolve && len(c.Txn.Token) > 0 && c.Txn.Decision == command.Committed {
			if c.Kind = command.ClaimToken; c.Txn.Force {
				c.Kind, c.Txn.Claim = command.RevokeClaim, command.TxnID{1}
			}
		}
	default:
		c.Key, c.Turn = in.key(), uint64(in.below(6))
	}
	if in.chance(2) {
		c.Request = command.RequestID{Session: uint64(in.below(3)), Seq: uint64(in.below(64)), Low: uint64(in.below(4))}
	}
	return c
}

// encode encodes a command, and sometimes damages it. Settings stay intact, because the
// indexes can only be verified if their IDs and epochs are in order.
func (in *fuzzInput) encode(c *command.Command, clusterVersion command.ClusterVersion) []byte {
	c.Settings = c.Settings.At(clusterVersion)
	b := c.Append(nil)
	if c.Kind > command.Turn && c.Kind != command.ResetVersion && c.Import == nil && c.Tokens == nil && c.Load == nil && c.Journal == nil { // Trim and unknown kinds: no flags, and two bytes of arguments
		b = []byte{byte(c.Kind), 0, byte(in.below(4)), byte(in.below(128))}
	}
	if in.chance(12) && c.Kind != command.Configure {
		b[len(b)-1-in.below(len(b)-1)] = byte(in.below(256))
	}
	return b
}
