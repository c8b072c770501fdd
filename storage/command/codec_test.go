package command

import (
	"bytes"
	"encoding/hex"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/item/itemtest"
	"github.com/roundtabledb/roundtable/storage/schema"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the golden files")

// same compares commands and results: expressions by their text, and no
// difference between no bytes and none.
var same = cmp.Options{
	cmp.Transformer("condition", func(c *expr.Condition) string {
		if c == nil {
			return ""
		}
		return c.String()
	}),
	cmp.Transformer("update", func(u *expr.Update) string {
		if u == nil {
			return ""
		}
		return u.String()
	}),
	cmpopts.EquateEmpty(),
}

func condition(t testing.TB, src string) *expr.Condition {
	t.Helper()
	c, err := expr.ParseCondition(src, &expr.Bindings{Values: map[string]item.Value{":v": item.String("x")}})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func update(t testing.TB, src string) *expr.Update {
	t.Helper()
	u, err := expr.ParseUpdate(src, &expr.Bindings{Values: map[string]item.Value{":v": item.Num(item.NumberFromInt(1))}})
	if err != nil {
		t.Fatal(err)
	}
	return u
}

// examples is one command of each kind, with every field that it can have.
func examples(t testing.TB) map[string]*Command {
	full := item.Encode(item.NewItem(
		item.Attribute{Name: "pk", Value: item.String("p")},
		item.Attribute{Name: "n", Value: item.Num(item.NumberFromInt(7))}))
	key := item.Encode(item.NewItem(item.Attribute{Name: "pk", Value: item.String("p")}))
	id := RequestID{Session: 9, Seq: 300, Low: 299}
	v := hlc.Version{Time: hlc.FromMillis(1_700_000_000_000), Region: "eu"}
	put := Command{Kind: Put, Key: []byte("k1"), Item: full, Condition: condition(t, "attribute_not_exists(pk)"),
		Return: ReturnAllOld, ReturnOnFailure: true}
	upd := Command{Kind: Update, Key: []byte("k2"), Item: key, Update: update(t, "SET n = n + :v REMOVE m"),
		Condition: condition(t, "n = :v"), Return: ReturnUpdatedNew}
	del := Command{Kind: Delete, Key: []byte("k3")}
	check := Command{Kind: Check, Key: []byte("k4"), Condition: condition(t, "attribute_exists(pk)")}
	settings := Settings{Epoch: 3, TTLAttribute: "until", Stream: StreamSettings{ID: 2, View: ViewNew}, Indexes: []index.Definition{
		{ID: 1, Name: "by-n", Partition: []schema.KeyAttribute{{Name: "pk", Kind: item.S}}, Sort: []schema.KeyAttribute{{Name: "n", Kind: item.N}}, Local: true, ProjectsAll: true},
		{ID: 2, Name: "by-m", Partition: []schema.KeyAttribute{{Name: "m", Kind: item.S}}, Building: true, Projected: []string{"m", "pk"}},
	}}
	kept := settings
	kept.Stream.RetentionMillis, kept.ConflictRetentionMillis = 300, 200
	single := put
	single.Request = id
	return map[string]*Command{
		"put":            &single,
		"update":         &upd,
		"delete":         &del,
		"merge":          {Kind: Merge, Key: []byte("k5"), Item: full, Version: v},
		"tombstone":      {Kind: Merge, Key: []byte("k5"), Version: v},
		"transact":       {Request: id, Kind: Transact, Ops: []Command{put, upd, del, check}},
		"transact-token": {Request: id, Kind: Transact, Ops: []Command{del}, Txn: &Txn{Token: []byte("token"), Digest: []byte("digest")}},
		"lock":           {Request: id, Kind: Check, Key: []byte("k4"), Condition: check.Condition, Txn: &Txn{ID: TxnID{15: 1}, Primary: ItemRef{Table: "t", Key: []byte("k1")}}},
		"commit":         {Kind: Commit, Key: []byte("k1"), Txn: &Txn{ID: TxnID{15: 1}, Others: []ItemRef{{Table: "t", Key: []byte("k4")}, {Table: "u", Key: []byte("k5")}}}},
		"finish":         {Kind: Finish, Key: []byte("k1"), Txn: &Txn{ID: TxnID{15: 1}, Decision: Committed}},
		"cancel-token":   {Kind: CancelToken, Key: []byte("k1"), Txn: &Txn{Token: []byte("token"), Digest: []byte("digest")}},
		"claim-token":    {Kind: ClaimToken, Key: []byte("k1"), Txn: &Txn{ID: TxnID{15: 1}, Digest: []byte("digest"), Primary: ItemRef{Table: "t", Key: []byte("k4")}}},
		"revoke-claim":   {Kind: RevokeClaim, Key: []byte("k4"), Txn: &Txn{Token: []byte("token"), Claim: TxnID{15: 2}}},
		"transact-claim": {Kind: Transact, Ops: []Command{del}, Txn: &Txn{Token: []byte("token"), Digest: []byte("digest"), Claim: TxnID{15: 2}}},
		"commit-claim":   {Kind: Commit, Key: []byte("k1"), Txn: &Txn{ID: TxnID{15: 1}, Millis: 1000, Claim: TxnID{15: 2}}},
		"purge-items":    {Kind: PurgeItems},
		"reopen-token":   {Kind: ReopenToken, Key: []byte("k1"), Txn: &Txn{Token: []byte("token"), Digest: []byte("digest"), Millis: 1000}},
		"finish-timed":   {Kind: Finish, Key: []byte("k1"), Txn: &Txn{ID: TxnID{15: 1}, Decision: Committed, Millis: 1000}},
		"journal": {Kind: Journal, Journal: &JournalRequest{Op: JournalDrop, Gap: GapDiskSpace, OldImages: true, Region: "eu", Name: "pitr",
			State: []byte("state"), Millis: 1000, MaxBacklog: 2, Revision: 3, Epoch: 4, Cursor: JournalOffset{5, 6, 7}}},
		"journal-attributes": {Kind: Journal, Journal: &JournalRequest{Op: JournalSetAttributes, Region: "eu", Name: "index/x", Attributes: []string{"g", "pk"}}},
		"cursor":             {Kind: Cursor, Cursor: &CursorRequest{Op: AdvanceCursor, StreamCursor: StreamCursor{"eu", "m", 1, 2, 3}, Millis: 4}},
		"split": {Kind: Split, Split: &SplitRequest{Op: CommitSplit, Key: []byte("k3"), Left: 8, Right: 9,
			Count: SplitCount{PreparedIndex: 300, Totals: Totals{Items: 1, Bytes: 2, Tombstones: 3, Indexes: []IndexTotal{{4, 5}}}}}},
		"resolve":        {Kind: Resolve, Key: []byte("k1"), Txn: &Txn{ID: TxnID{15: 1}, Force: true}},
		"forget":         {Kind: Forget, Key: []byte("k5"), Version: v},
		"configure":      {Kind: Configure, Settings: settings.At(V3)},
		"configure-told": {Kind: Configure, Settings: settings},
		"configure-kept": {Kind: Configure, Settings: kept},
		"put-bounded":    {Kind: Put, Key: []byte("k5"), Item: full, Deadline: 1000},
		"put-of-task":    {Kind: Put, Key: []byte("k5"), Item: full, Deadline: 1000, Position: &Position{"job", 300, []byte("b"), []byte("a")}},
		"update-of-task": {Kind: Update, Key: []byte("k2"), Item: key, Update: upd.Update, Position: &Position{"job", 0, []byte("k2"), nil}},
		"delete-of-task": {Kind: Delete, Key: []byte("k3"), Deadline: 1000, Position: &Position{"job", 1, []byte("k3"), []byte("k3")}},
		"end-task":       {Kind: EndTask, Position: &Position{Job: "job", Task: 300}},
		"end-job":        {Kind: EndJob, Position: &Position{Job: "job"}},
		"tend-bounded":   {Kind: Tend, Key: []byte("k5"), ExpireUntil: 1000},
		"import-tokens":  {Kind: ImportTokens, Tokens: []ImportToken{{Key: []byte("k6"), Hash: [16]byte{1, 15: 2}, AgeMillis: 300, Digest: []byte("d")}}},
		"reset-version":  {Kind: ResetVersion, Key: []byte("k5"), Reset: ResetRequest{LeadMillis: 1000, TakeOver: true}},
		"turn":           {Kind: Turn, Turn: 300},
		"merge-saw":      {Kind: Merge, Key: []byte("k5"), Version: v, Turn: 300, Saw: v.Append(nil)},
		"merge-turn":     {Kind: Merge, Key: []byte("k5"), Version: v, Item: full, Turn: 300},
		"consumer": {Kind: Consumer, Consumer: ConsumerChange{
			Name: "region:us", Op: Advance, Seq: 77, State: []byte("state")}},
	}
}

func TestGoldenCommands(t *testing.T) {
	for name, c := range examples(t) {
		golden(t, "command-"+name, c.Append(nil))
		got, err := Decode(c.Append(nil))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if diff := cmp.Diff(c, got, same); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestGoldenBatches(t *testing.T) {
	b := Batch{Time: hlc.FromMillis(1_700_000_000_000), Commands: [][]byte{{1, 2, 3}, {4}}}
	golden(t, "batch", b.Append(nil))
	b.Priors = Priors{Base: 300, Of: [][]byte{{5, 6}, nil}}
	golden(t, "batch-priors", b.Append(nil))
	b.Level, b.WallMillis = V2, 1_700_000_000_001
	golden(t, "batch-timed-priors", b.Append(nil))
	b.Priors = Priors{}
	golden(t, "batch-timed", b.Append(nil))
	b.Level = V4
	golden(t, "batch-fourth", b.Append(nil))
	b.Level = V5
	golden(t, "batch-fifth", b.Append(nil))
	b.Level = V6
	golden(t, "batch-turn", b.Append(nil))
	b.Level = V8
	golden(t, "batch-eighth", b.Append(nil))
	b.Level = V9
	golden(t, "batch-ninth", b.Append(nil))
}

func TestWrites(t *testing.T) {
	want := map[string]int{"put": 1, "put-bounded": 1, "update": 1, "delete": 1, "transact": 4, "transact-token": 1, "transact-claim": 1}
	want["put-of-task"], want["update-of-task"], want["delete-of-task"] = 1, 1, 1
	for name, c := range examples(t) {
		b := c.Append(nil)
		if got := Writes(b); got != want[name] {
			t.Errorf("%s: %d writes", name, got)
		}
		for n := range b {
			if got := Writes(b[:n]); got > MaxTransactOps {
				t.Errorf("%d bytes of %s: %d writes", n, name, got)
			}
		}
	}
}

func TestGoldenResults(t *testing.T) {
	for name, r := range map[string]Result{
		"put": {Existed: true, OldSize: 10, NewSize: 300, Applied: true,
			Version: hlc.Version{Time: 1 << 20, Region: "eu"}, Item: item.Encode(item.Item{})},
		"timed":    {Seq: uint64(Committed), Millis: 1000},
		"failed":   {Err: &storage.Error{Kind: storage.ConditionalCheckFailed, Message: "no", Item: []byte{1, 2}}},
		"transact": {Results: []Result{{Existed: true}, {Err: storage.Validationf("bad")}}},
		"consumer": {Applied: true, Seq: 9},
		"empty":    {},
	} {
		golden(t, "result-"+name, r.Append(nil))
		got, err := DecodeResult(r.Append(nil))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if diff := cmp.Diff(r, got, same); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

// golden compares an encoding with what is in testdata: it is on disks already.
func golden(t *testing.T, name string, got []byte) {
	t.Helper()
	path := filepath.Join("testdata", name+".hex")
	text := hex.Dump(got)
	if *rewrite {
		if err := os.MkdirAll("testdata", 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), text); diff != "" {
		t.Errorf("%s (-want +got):\n%s", name, diff)
	}
}

func genResult(depth int) *rapid.Generator[Result] {
	return rapid.Custom(func(t *rapid.T) Result {
		r := Result{
			Existed: rapid.Bool().Draw(t, "existed"), Applied: rapid.Bool().Draw(t, "applied"),
			OldSize: rapid.IntRange(0, 500_000).Draw(t, "old"), NewSize: rapid.IntRange(0, 500_000).Draw(t, "new"),
			Seq: rapid.Uint64().Draw(t, "seq"),
		}
		if rapid.Bool().Draw(t, "failed") {
			r.Err = &storage.Error{Kind: storage.Kind(rapid.IntRange(0, 15).Draw(t, "kind")),
				Message: rapid.String().Draw(t, "message"), Item: itemtest.Bytes().Draw(t, "image")}
		}
		if rapid.Bool().Draw(t, "image") {
			r.Item = item.Encode(itemtest.Item().Draw(t, "item"))
		}
		if rapid.Bool().Draw(t, "versioned") {
			r.Version = hlc.Version{Time: hlc.Timestamp(rapid.Uint64().Draw(t, "time")), Region: rapid.String().Draw(t, "region")}
		}
		if depth > 0 {
			r.Results = rapid.SliceOfN(genResult(depth-1), 0, 4).Draw(t, "results")
		}
		return r
	})
}

func TestResultRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := genResult(1).Draw(t, "result")
		encoded := want.Append(nil)
		got, err := DecodeResult(encoded)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, got, same); diff != "" {
			t.Fatalf("(-want +got):\n%s", diff)
		}
		for n := range encoded {
			if _, err := DecodeResult(encoded[:n]); storage.KindOf(err) != storage.Corrupt {
				t.Fatalf("%d of %d bytes: %v", n, len(encoded), err)
			}
		}
	})
}

func TestDecodeRefuses(t *testing.T) {
	many := Command{Kind: Transact, Ops: make([]Command, MaxTransactOps+1)}
	for i := range many.Ops {
		many.Ops[i] = Command{Kind: Delete, Key: []byte{byte(i)}}
	}
	for name, b := range map[string][]byte{
		"nothing":            {},
		"unknown kind":       {99, 0, 0},
		"kind 0":             {0, 0, 0},
		"turn without one":   {byte(Turn), 0},
		"unknown flag":       {byte(Transact), 0, 1, byte(Delete), 0x80, 1, 'k'},
		"check alone":        (&Command{Kind: Check, Key: []byte("k")}).Append(nil),
		"rest":               append((&Command{Kind: Delete, Key: []byte("k")}).Append(nil), 0),
		"nested transaction": (&Command{Kind: Transact, Ops: []Command{{Kind: Transact}}}).Append(nil),
		"nested merge":       (&Command{Kind: Transact, Ops: []Command{{Kind: Merge}}}).Append(nil),
		"nested request": (&Command{Kind: Transact, Ops: []Command{
			{Kind: Delete, Key: []byte("k"), Request: RequestID{Session: 1}}}}).Append(nil),
		"commit of nothing":         (&Command{Kind: Commit, Key: []byte("k")}).Append(nil),
		"merge in a transaction":    (&Command{Kind: Merge, Key: []byte("k"), Txn: &Txn{}}).Append(nil),
		"lock within a transaction": (&Command{Kind: Transact, Ops: []Command{{Kind: Delete, Key: []byte("k"), Txn: &Txn{}}}}).Append(nil),
		"many operations":           many.Append(nil),
		"return values":             (&Command{Kind: Delete, Key: []byte("k"), Return: 99}).Append(nil),
	} {
		if c, err := Decode(b); storage.KindOf(err) != storage.Corrupt {
			t.Errorf("%s: got %v, %v", name, c, err)
		}
	}
	for name, c := range examples(t) {
		b := c.Append(nil)
		for n := range b {
			if _, err := Decode(b[:n]); storage.KindOf(err) != storage.Corrupt {
				t.Errorf("%s cut to %d of %d bytes: %v", name, n, len(b), err)
			}
		}
	}
}

func TestBatch(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := Batch{
			Time:     hlc.Timestamp(rapid.Uint64().Draw(t, "time")),
			Commands: rapid.SliceOf(itemtest.Bytes()).Draw(t, "commands"),
			Level:    ClusterVersion(rapid.IntRange(int(V1), int(NewestVersion)).Draw(t, "level")),
		}
		if want.Level >= V2 {
			want.WallMillis = rapid.Int64Min(0).Draw(t, "wall")
		}
		if want.Level >= V11 {
			want.Writer = rapid.Uint64().Draw(t, "writer")
		}
		if want.Level >= VersionVectorGaps && rapid.Bool().Draw(t, "unconfirmed") {
			want.UnconfirmedSince = hlc.Timestamp(rapid.Uint64Min(1).Draw(t, "since"))
			want.Start = rapid.Uint64().Draw(t, "start")
		}
		if rapid.Bool().Draw(t, "priors") {
			n := len(want.Commands)
			want.Priors.Base = rapid.Uint64().Draw(t, "base")
			want.Priors.Of = rapid.SliceOfN(itemtest.Bytes(), n, n).Draw(t, "of")
		}
		encoded := want.Append([]byte("before"))
		got, err := DecodeBatch(encoded[len("before"):])
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
			t.Fatalf("(-want +got):\n%s", diff)
		}
		if (want.Priors.Of == nil) != (got.Priors.Of == nil) {
			t.Fatal("no priors are not the same as priors of no commands")
		}
	})
	for name, b := range map[string][]byte{
		"nothing":       nil,
		"short":         {plainBatch, 0, 0},
		"no version":    make([]byte, 9),
		"unknown flags": append([]byte{timedBatch, 2}, make([]byte, 16)...),
		"cut wall time": append([]byte{timedBatch, 0}, make([]byte, 15)...),
		"cut base":      {priorsBatch, 0, 0, 0, 0, 0, 0, 0, 0, 1},
		"no prior":      append((&Batch{Priors: Priors{Of: [][]byte{}}}).Append(nil), 1, 'a'),
		"cut command":   append((&Batch{Time: 1}).Append(nil), 5, 'a'),
		"endless count": append((&Batch{Time: 1}).Append(nil), bytes.Repeat([]byte{0xff}, 11)...),
	} {
		if _, err := DecodeBatch(b); storage.KindOf(err) != storage.Corrupt {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// TestUnknownRules: a batch by newer rules is no damage, and says what to do.
func TestUnknownRules(t *testing.T) {
	for _, b := range [][]byte{{thirteenthBatch + 1}, append([]byte{255}, make([]byte, 30)...)} {
		if _, err := DecodeBatch(b); storage.KindOf(err) != storage.Internal || !strings.Contains(err.Error(), "newer than this binary") {
			t.Errorf("codec version %d: %v", b[0], err)
		}
	}
}

// TestLevelOf: what a program knows has one of its levels, and nothing else has.
func TestLevelOf(t *testing.T) {
	for name, c := range examples(t) {
		b := c.Append(nil)
		want := V1
		switch {
		case c.Kind == ClaimToken, c.Txn.namesClaim():
			want = VersionTokenClaims
		case c.Kind == CancelToken, c.Kind == ReopenToken, c.Kind == PurgeItems:
			want = VersionCanceledTokens
		case c.Position != nil:
			want = VersionPositions
		case c.Kind == Journal && c.Journal.Op == JournalSetAttributes:
			want = VersionJournalAttributes
		case c.Deadline != 0:
			want = VersionPutDeadlines
		case c.Kind == ImportTokens:
			want = VersionStrongExtensions
		case c.Kind == ResetVersion, c.ExpireUntil != 0:
			want = V9
		case c.Kind == Journal, c.Kind == Split, c.Kind == Cursor, name == "finish-timed":
			want = V8
		case c.Kind == Forget:
			want = V2
		case c.Txn != nil, name == "configure":
			want = V3
		case name == "configure-told":
			want = V4
		case c.Turn != 0, name == "configure-kept":
			want = V6
		}
		if got := RequiredVersion(b); got != want {
			t.Errorf("%s: level %d", name, got)
		}
		// Whoever knows the first level only refuses the rest.
		if err := DecodeInto(new(Command), b, V1); (err == nil) != (want == V1) {
			t.Errorf("%s, read by the first level: %v", name, err)
		}
		b[1] |= 0x80
		if want = max(want, V7); c.Kind.inTxn() {
			want = max(want, V8) // there the flag announces a commit time
		}
		if got := RequiredVersion(b); got != want || DecodeInto(new(Command), b, V6) == nil {
			t.Errorf("%s with the flag of the shared encoding: level %d", name, got)
		}
	}
	if got := RequiredVersion([]byte{200, 0}); got <= NewestVersion {
		t.Errorf("a kind that nobody knows: level %d", got)
	}
}

// FuzzDecode: whatever is read is written again as it was, or else means the
// same.
func FuzzDecode(f *testing.F) {
	for _, c := range examples(f) {
		f.Add(c.Append(nil))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := Decode(b)
		if err != nil {
			return
		}
		again, err := Decode(c.Append(nil))
		if err != nil {
			t.Fatalf("what was written cannot be read: %v", err)
		}
		if diff := cmp.Diff(c, again, same); diff != "" {
			t.Fatalf("(-first +second):\n%s", diff)
		}
	})
}

func TestErrorsSayWhatIsWrong(t *testing.T) {
	_, err := Decode([]byte{99, 0, 0})
	if err == nil || !strings.Contains(err.Error(), "unknown kind") {
		t.Errorf("got %v", err)
	}
}

func BenchmarkDecodePut(b *testing.B) {
	it := item.Encode(item.NewItem(item.Attribute{Name: "a", Value: item.String(strings.Repeat("x", 1000))}))
	encoded := (&Command{Kind: Put, Key: []byte("key"), Item: it, Request: RequestID{1, 2, 2}}).Append(nil)
	var c Command
	b.ReportAllocs()
	for b.Loop() {
		if err := DecodeInto(&c, encoded, NewestVersion); err != nil {
			b.Fatal(err)
		}
	}
}
