// Package streams implements the DynamoDB Streams API, which lists the streams of tables and returns the changes to
// their items.
//
// A stream has one shard for each partition of its table, and a closed one for each partition that has split. The
// partition stores a shard's events. This package names streams, shards and positions, and converts events to
// records.
package streams

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams/types"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/dynamodb/streams/shard"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/region/service/usage"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Store gives access to tables and their events.
type Store interface {
	Lookup(name string) (*catalog.Table, error)
	Events(ctx context.Context, p *catalog.Partition, req dispatch.EventsRequest) (journal.Events, error)
}

// Options configures a Streams.
type Options struct {
	Region, Account string
	Store           Store
	// Record returns a table without waiting for its partitions. The default is Store.Lookup.
	Record func(name string) (*catalog.Table, error)
	// TableNames lists the region's tables in order of name.
	TableNames func() []string
	// Past returns the deleted tables whose streams are still readable, by ID. nil means none.
	Past func() map[string]*catalog.Table
	// Refresh waits for the newest catalog of the cluster that stores partitions with a TableID. nil
	// means that the Store is never behind.
	Refresh func(ctx context.Context, tableID string) error
	// Observe, if set, receives the age of the newest record in each response, or 0 at the end of a shard.
	Observe func(table string, behind time.Duration)
	// Report, if set, is called for each successful GetRecords. Neither is called for the web console's reads, which
	// would pass for a reader that is alive, or for one that is behind.
	Report func(usage.StreamRead)
	// Now is the clock for the timestamps of shard iterators. The default is time.Now.
	Now func() time.Time
}

// Streams carries out the operations. It is safe for concurrent use.
type Streams struct {
	Options
	// member is the account that has the streams, or empty for the management account.
	member string
}

// New makes a Streams.
func New(o Options) *Streams {
	o.Region, o.Account = cmp.Or(o.Region, "local"), cmp.Or(o.Account, cluster.DefaultAccount)
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Observe == nil {
		o.Observe = func(string, time.Duration) {}
	}
	if o.Record == nil && o.Store != nil {
		o.Record = o.Store.Lookup
	}
	if o.Past == nil {
		o.Past = func() map[string]*catalog.Table { return nil }
	}
	return &Streams{Options: o}
}

// targetPrefix begins the targets of the API.
const targetPrefix = "DynamoDBStreams_20120810."

// Operations returns the operations with their permissions.
func (s *Streams) Operations() access.Operations {
	return access.PerAccount(func(member string) access.Operations { return (&Streams{s.Options, member}).operations() })
}

func (s *Streams) operations() access.Operations {
	return access.Operations{
		access.Declare(targetPrefix+"ListStreams", access.Decoded(onAllStreams), awsjson.Shaped(s.listStreams)).AsDataEvent(),
		access.Declare(targetPrefix+"DescribeStream", access.Decoded(onStream), awsjson.Shaped(s.describeStream)).AsDataEvent().AcrossAccounts(),
		access.Declare(targetPrefix+"GetShardIterator", access.Decoded(onStream), awsjson.Shaped(s.getShardIterator)).AsDataEvent().AcrossAccounts(),
		access.Declare(targetPrefix+"GetRecords", access.Decoded(s.onIterator), s.serveRecords).AsDataEvent().AcrossAccounts(),
	}
}

// ARN is the name of a stream of a table.
func ARN(region, account, table string, s *schema.Stream) string {
	return arn.Table(region, account, table) + "/stream/" + s.Label()
}

// parseARN splits the ARN of a stream, which need not exist.
func parseARN(text string) (table, label string, ok bool) {
	parsed, _ := arn.Parse(text)
	resource, isTable := strings.CutPrefix(parsed.Resource, "table/")
	table, label, _ = strings.Cut(resource, "/stream/")
	return table, label, parsed.Service == "dynamodb" && isTable && table != "" && label != "" && len(text) <= maxARNLength
}

// maxARNLength is the API's limit.
const maxARNLength = 1024

// named is a stream together with its table.
type named struct {
	arn    string
	table  *catalog.Table
	stream *schema.Stream
}

var errNoStream = storage.Errorf(storage.ResourceNotFound, "Requested resource not found: Stream does not exist")

// find returns the stream with an ARN. A disabled stream stays readable for as long as it has records.
func (s *Streams) find(arn *string) (named, error) {
	var c validate.Set
	if c.Present(arn != nil, "streamArn"); arn == nil {
		return named{}, c.Err()
	}
	table, label, ok := parseARN(*arn)
	if !ok {
		return named{}, awsjson.Validationf("Invalid StreamArn")
	}
	tables, err := s.called(schema.QualifiedName(s.member, table), s.Store.Lookup)
	if err != nil {
		return named{}, err
	}
	for _, t := range tables {
		for _, found := range s.shown(t) {
			if found.stream.Label() == label && found.arn == *arn {
				if t.Strong != nil && len(t.Partitions) == 0 {
					return named{}, storage.Errorf(storage.Unavailable, "this node is not connected to the cluster that stores the stream")
				}
				if t.CuttingOver() && t.Moving() == nil { // the new partitions may not have the records yet
					return named{}, storage.Errorf(storage.Unavailable, "table %s is being converted to MultiRegionConsistency STRONG", t.Name)
				}
				found.table = shard.WithClosed(t, s.Now().UnixMilli()-t.StreamRetentionMillis())
				return found, nil
			}
		}
	}
	return named{}, errNoStream
}

// shown is the streams of a table that clients see.
func (s *Streams) shown(t *catalog.Table) (all []named) {
	add := func(x *schema.Stream) {
		if !t.StreamExpired(x, s.Now().UnixMilli()) {
			all = append(all, named{ARN(s.Region, s.Account, t.Name, x), t, x})
		}
	}
	for i := range t.Streams {
		add(&t.Streams[i])
	}
	if x, idle := t.VisibleStream(); idle {
		add(x)
	}
	return all
}

// called returns the current and deleted tables with a name, newest first. A deleted replica of a strong table
// shares its stream ARNs with the replica that a later conversion creates.
func (s *Streams) called(name string, lookup func(string) (*catalog.Table, error)) ([]*catalog.Table, error) {
	var all []*catalog.Table
	for _, t := range s.Past() {
		if t.Name == name {
			all = append(all, t)
		}
	}
	slices.SortFunc(all, func(a, b *catalog.Table) int { return cmp.Compare(b.CreatedMillis, a.CreatedMillis) })
	t, err := lookup(name)
	if storage.KindOf(err) == storage.ResourceNotFound {
		return all, nil
	}
	return slices.Insert(all, 0, t), err
}

const maxStreams = 100

func (s *Streams) listStreams(_ context.Context, in *dynamodbstreams.ListStreamsInput) (*dynamodbstreams.ListStreamsOutput, error) {
	limit, err := limitOf(in.Limit, maxStreams)
	if err != nil {
		return nil, err
	}
	if in.ExclusiveStartStreamArn != nil {
		if _, _, ok := parseARN(*in.ExclusiveStartStreamArn); !ok {
			return nil, awsjson.Validationf("Invalid ExclusiveStartStreamArn")
		}
	}
	names := s.TableNames()
	for _, t := range s.Past() {
		names = append(names, t.Name)
	}
	slices.Sort(names)
	names = slices.DeleteFunc(slices.Compact(names), func(name string) bool { member, _ := schema.SplitName(name); return member != s.member })
	if in.TableName != nil {
		names = []string{schema.QualifiedName(s.member, validate.TableName(*in.TableName))}
	}
	out := &dynamodbstreams.ListStreamsOutput{Streams: []types.Stream{}}
	// Sort by ARN, which keeps the order stable across pages.
	var all []types.Stream
	for _, name := range names {
		tables, err := s.called(name, s.Record)
		if err != nil {
			return nil, err
		}
		for _, t := range tables {
			all = append(all, s.listed(t)...)
		}
	}
	slices.SortFunc(all, func(a, b types.Stream) int { return strings.Compare(*a.StreamArn, *b.StreamArn) })
	for _, x := range slices.CompactFunc(all, func(a, b types.Stream) bool { return *a.StreamArn == *b.StreamArn }) {
		if *x.StreamArn <= aws.ToString(in.ExclusiveStartStreamArn) {
			continue
		}
		if len(out.Streams) == limit {
			out.LastEvaluatedStreamArn = out.Streams[limit-1].StreamArn
			break
		}
		out.Streams = append(out.Streams, x)
	}
	return out, nil
}

// listed is the streams of a table as ListStreams shows them.
func (s *Streams) listed(t *catalog.Table) (all []types.Stream) {
	for _, x := range s.shown(t) {
		all = append(all, types.Stream{StreamArn: aws.String(x.arn), StreamLabel: aws.String(x.stream.Label()), TableName: aws.String(t.ShortName())})
	}
	return all
}

func limitOf(n *int32, most int) (int, error) {
	if n == nil {
		return most, nil
	}
	var c validate.Set
	limit := awsjson.Int{Set: true, Value: int64(*n)}
	c.AtLeast(limit, "limit", 1)
	c.AtMost(limit, "limit", int64(most))
	return int(*n), c.Err()
}

const maxShards = 100

func (s *Streams) describeStream(ctx context.Context, in *dynamodbstreams.DescribeStreamInput) (*dynamodbstreams.DescribeStreamOutput, error) {
	limit, err := limitOf(in.Limit, maxShards)
	if err != nil {
		return nil, err
	}
	if err := checkShardFilter(in.ShardFilter); err != nil {
		return nil, err
	}
	x, err := s.find(in.StreamArn)
	if err == errNoStream { // DynamoDB names the stream only in this operation
		err = storage.Errorf(storage.ResourceNotFound, "Requested resource not found: Stream: %s not found", *in.StreamArn)
	}
	if err != nil {
		return nil, err
	}
	d := &types.StreamDescription{
		StreamArn: aws.String(x.arn), StreamLabel: aws.String(x.stream.Label()), TableName: aws.String(x.table.ShortName()),
		CreationRequestDateTime: aws.Time(time.UnixMilli(x.stream.CreatedMillis)),
		StreamStatus:            types.StreamStatusEnabled,
		StreamViewType:          types.StreamViewType(x.stream.View),
		KeySchema:               []types.KeySchemaElement{{AttributeName: aws.String(x.table.Partition.Name), KeyType: types.KeyTypeHash}},
	}
	if x.stream.ClosedMillis != 0 {
		d.StreamStatus = types.StreamStatusDisabled
	}
	if x.table.Sort != nil {
		d.KeySchema = append(d.KeySchema, types.KeySchemaElement{AttributeName: aws.String(x.table.Sort.Name), KeyType: types.KeyTypeRange})
	}
	if d.Shards, d.LastEvaluatedShardId, err = s.listShards(ctx, x, in, limit); err != nil {
		return nil, err
	}
	return &dynamodbstreams.DescribeStreamOutput{StreamDescription: d}, nil
}

// checkShardFilter validates a request's ShardFilter.
func checkShardFilter(f *types.ShardFilter) error {
	if f == nil {
		return nil
	}
	var c validate.Set
	c.Enum(awsjson.Text{Set: f.Type != "", Value: string(f.Type)}, "shardFilter.type", []string{string(types.ShardFilterTypeChildShards)})
	if err := c.Err(); err != nil {
		return err
	}
	if f.Type == "" || f.ShardId == nil {
		return awsjson.Validationf("ShardFilter must have a Type and a ShardId")
	}
	return nil
}

// span returns the range of a partition's events that belongs to a stream.
func (s *Streams) span(ctx context.Context, x named, p *catalog.Partition) (layout.Stream, journal.Events, error) {
	events, err := s.events(ctx, p, dispatch.EventsRequest{})
	if err != nil {
		return layout.Stream{}, events, err
	}
	for _, known := range events.Streams {
		if known.ID == x.stream.ID {
			return known, events, nil
		}
	}
	if p.Retired() || cmp.Or(p.Parent, p.ParentShard) != 0 && x.stream.ClosedMillis != 0 {
		// The stream began after this partition had split, ended before it was created, or was trimmed.
		return layout.Stream{}, events, errNoShard
	}
	if x.stream.ClosedMillis == 0 {
		return layout.Stream{}, events, storage.Errorf(storage.Unavailable, "the stream is still being enabled")
	}
	// This partition retains no event of the stream.
	return layout.Stream{ID: x.stream.ID, First: events.First, End: events.First}, events, nil
}
