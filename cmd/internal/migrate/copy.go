package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/cespare/xxhash/v2"
	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cmd/internal/project"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Copy copies a table with its schema from one endpoint to another.
type Copy struct {
	Source, Target *Client
	// TargetTable defaults to the source table's name.
	Table, TargetTable string
	// Checkpoint is the file that makes the copy resumable. The default is in the working directory.
	Checkpoint string
	// SkipRejected is a file that lists the items that the target rejects. Without it, the first one ends the copy.
	SkipRejected string
	// Merge allows an existing target, which keeps its schema.
	Merge bool
	// SkipPolicies allows a target without the source's resource policies.
	SkipPolicies bool
	// Follow applies the source's stream after the scan, until a Cutover.
	Follow bool
	// CompareEarly compares all items once the copy has caught up, without waiting for a Cutover to ask.
	CompareEarly bool
	// Reverse follows from the target to the source, starting at the last Cutover.
	Reverse  bool
	Parallel int
	Console  Console
}

// Run starts the copy, or resumes it if the checkpoint exists.
func (c Copy) Run(ctx context.Context) error {
	source, err := c.Source.describe(ctx, c.Table)
	if err != nil {
		return err
	}
	c.TargetTable = cmp.Or(c.TargetTable, source.TableName)
	c.Checkpoint = cmp.Or(c.Checkpoint, fmt.Sprintf("roundtable-copy-%08x.json", uint32(xxhash.Sum64String(c.route()))))
	if c.SkipRejected != "" && samePath(c.SkipRejected, c.Checkpoint) {
		return errors.New("--skip-rejected and --checkpoint must be different files")
	}
	if c.Reverse {
		c = c.reversed()
		if source, err = c.Source.describe(ctx, c.Table); err != nil {
			return err
		}
	}
	if c.Follow {
		lock, err := lockCheckpoint(ctx, c.Checkpoint)
		if err != nil {
			return err
		}
		defer lock.Close()
	}
	ttl, err := c.Source.ttlAttribute(ctx, c.Table)
	if err = c.Console.tolerate("the source's TTL setting", err); err != nil {
		return err
	}
	source.definition.Tags, err = c.Source.tags(ctx, &source.TableArn)
	if err = c.Console.tolerate("the source's tags", err); err != nil {
		return err
	}
	c.dropInvalidSettingTags(source.definition)
	state, err := c.prepare(ctx, source, ttl)
	if err != nil {
		return err
	}
	scan := func(ctx context.Context) error { return c.scan(ctx, state, source) }
	if c.Follow {
		if err = c.warnBeforeFollowing(ctx, state, source, ttl); err == nil {
			err = c.follow(ctx, state, source, scan)
		}
	} else if err = scan(ctx); err == nil {
		if err := os.Remove(state.path); err != nil {
			return err
		}
	}
	return c.conclude(ctx, state, err)
}

// conclude reports the outcome of a copy, and what to do after a failure.
func (c Copy) conclude(ctx context.Context, state *checkpoint, err error) error {
	switch {
	case err == nil:
		c.Console.result(Result{"table": c.TargetTable, "items": state.items() - state.Skipped.Items, "skipped": state.Skipped.Items, "changes": state.Changes})
		return nil
	case errors.Is(err, errWriteDenied) && state.protected != nil && state.items() == 0:
		return c.discardTarget(ctx, state, state.protected, explainDenial(err))
	case errors.Is(err, errGap):
		return fmt.Errorf("%w\nthe copy cannot continue: start over with a new target table and without %s", err, state.path)
	case errors.As(err, new(*rejection)):
		return fmt.Errorf("%w\nthe copy is incomplete: correct the item in the source, or add --skip-rejected FILE to skip and list such items; the command then resumes from %s", err, state.path)
	}
	return fmt.Errorf("%w\nthe copy is incomplete: run the same command again to resume from %s", err, state.path)
}

func samePath(a, b string) bool {
	a, errA := filepath.Abs(a)
	b, errB := filepath.Abs(b)
	return errA == nil && errB == nil && a == b
}

func (c Copy) route() string {
	return fmt.Sprintf("%s at %s to %s at %s", c.Table, c.Source.name(), c.TargetTable, c.Target.name())
}

func (c Copy) reversed() Copy {
	c.Source, c.Table, c.Target, c.TargetTable = c.Target, c.TargetTable, c.Source, c.Table
	return c
}

// scan copies the items and then the settings.
func (c Copy) scan(ctx context.Context, state *checkpoint, source *table) error {
	err := c.copyItems(ctx, state, source)
	if err == nil {
		err = c.finishScan(ctx, state)
	}
	if err != nil {
		return err
	}
	if len(source.Replicas) > 0 {
		c.Console.printf("note: the source is a global table; add replicas of the copy with UpdateTable")
	}
	state.Skipped.report(c.Console)
	c.Console.printf("copied %s to %s", countItems(state.items()-state.Skipped.Items), c.TargetTable)
	return nil
}

// finishScan reads the settings again, because a scan can take hours.
func (c Copy) finishScan(ctx context.Context, state *checkpoint) error {
	source, target, err := readSettings(ctx, c.Source, c.Table, c.Target, c.TargetTable)
	switch {
	case err != nil:
		return err
	case source.identity() != state.SourceID || target.identity() != state.TargetID:
		return fmt.Errorf("%w: the source or target table was replaced during the scan", errGap)
	case !state.Creates:
		return c.recheckPolicies(ctx, source.table, target.table)
	}
	if err := c.applySettings(ctx, source.definition.StreamSpecification, source.ttl); err != nil || c.Follow {
		return c.explainSettingsDenial(err)
	}
	if target, err = c.Target.settings(ctx, c.TargetTable); err != nil {
		return err
	}
	diffSettings(source, target).accept(Acceptable).warn(c.Console)
	return c.recheckPolicies(ctx, source.table, target.table)
}

// warnBeforeFollowing says now what would otherwise surprise the operator at the cutover.
func (c Copy) warnBeforeFollowing(ctx context.Context, state *checkpoint, source *table, ttl string) error {
	if len(source.Replicas) > 0 {
		c.Console.printf("note: before the cutover, stop the writers in all regions of the source, and wait until they have replicated to this one")
	}
	if s := source.definition.StreamSpecification; s != nil && (s.StreamViewType == types.StreamViewTypeKeysOnly || s.StreamViewType == types.StreamViewTypeOldImage) {
		c.Console.printf("note: the stream's view type is %s, so each changed item is read from the source", s.StreamViewType)
	}
	if state.Creates {
		return nil
	}
	target, err := c.Target.describe(ctx, c.TargetTable)
	if err != nil {
		return err
	}
	if target.streamARN() == "" {
		c.Console.printf("warning: the target has no stream; enable one before the cutover to have a way back")
	}
	other, err := c.Target.ttlAttribute(ctx, c.TargetTable)
	if other != "" && other != ttl {
		c.Console.printf("warning: the target's TTL on %s may delete items that the source keeps", other)
	}
	return c.Console.tolerate("the target's TTL setting", err)
}

// tolerate accepts an endpoint that lacks an operation, as DynamoDB Local lacks tagging.
func (c Console) tolerate(what string, err error) error {
	if isUnavailableOperation(err) {
		c.printf("warning: continuing without %s: %v", what, err)
		return nil
	}
	return err
}

func isUnavailableOperation(err error) bool {
	return isException(err, "UnknownOperationException", "InvalidAction", "ValidationException", "AccessDeniedException")
}

// load returns the checkpoint, if there is one, and fails unless this command may resume it.
func (c Copy) load() (*checkpoint, error) {
	path := c.Checkpoint
	state, err := loadCheckpoint(path)
	switch {
	case err != nil, state == nil && !c.Reverse:
	case state == nil:
		err = fmt.Errorf("--reverse needs the checkpoint of a cutover, and %s does not exist", path)
	case state.Completed == c.route():
		err = errors.New("this copy was cut over and must not write to its target again; --reverse switches the direction")
	case state.Version == followVersion && state.Route == c.reversed().route():
		err = fmt.Errorf("%s belongs to the copy of %s: the direction can change only after a cutover", path, state.Route)
	case state.Route != c.route():
		err = fmt.Errorf("%s belongs to the copy of %s: choose another file with --checkpoint", path, state.Route)
	case !c.Follow && state.Version == followVersion:
		err = fmt.Errorf("%s belongs to a copy with --follow: add that flag to resume it", path)
	case c.Follow && state.Version != followVersion:
		err = fmt.Errorf("the copy began without --follow, so it has no stream position: delete %s and the target table to start over", path)
	case c.Follow && state.Stream == nil:
		err = fmt.Errorf("table %s had no stream at the cutover: copy it to a new table instead", c.Table)
	}
	return state, err
}

// prepare returns a saved checkpoint whose target exists.
func (c Copy) prepare(ctx context.Context, source *table, ttl string) (*checkpoint, error) {
	state, err := c.load()
	if err != nil {
		return nil, err
	}
	target, err := c.Target.describe(ctx, c.TargetTable)
	if err != nil && (c.Reverse || !isException(err, notFound)) {
		return nil, err
	}
	var policies project.Policies
	starts := target == nil || state == nil
	if starts || !state.Scanned {
		if policies, err = c.sourcePolicies(ctx, source); err != nil {
			return nil, err
		}
	}
	if starts {
		state = &checkpoint{Version: checkpointVersion, Route: c.route(), SourceID: source.identity(), Creates: target == nil, Segments: make([]cursor, c.Parallel), path: c.Checkpoint}
		err = c.start(ctx, state, source, target, policies)
	} else {
		err = c.resume(ctx, state, source, target)
	}
	if err == nil && !state.Scanned { // later, a new index or replica may keep it UPDATING for hours
		if target, err = c.Target.awaitActive(ctx, c.TargetTable); err == nil {
			err = c.protectTarget(ctx, state, policies, target, ttl)
		}
	}
	if err != nil {
		return nil, err
	}
	if c.SkipRejected != "" {
		if err := state.Skipped.choose(c.SkipRejected); err != nil {
			return nil, err
		}
		if err := state.Skipped.add(nil); err != nil {
			return nil, err
		}
	}
	state.TargetID, state.Completed = target.identity(), ""
	state.Extension = extension{}
	state.Compares, state.Comparison = c.Follow, nil // a table may have been rolled back since the last run
	return state, state.save()
}

// start creates the target unless it exists. Its stream is enabled after the scan, unless the policies need it earlier.
func (c Copy) start(ctx context.Context, state *checkpoint, source, target *table, policies project.Policies) (err error) {
	if c.Follow {
		if source.streamARN() == "" {
			return fmt.Errorf("--follow needs a stream, and table %s has none: enable one with UpdateTable, preferably with the view type NEW_IMAGE", c.Table)
		}
		state.Version = followVersion
		if state.Stream, err = c.Source.streamEnd(ctx, source.streamARN()); err != nil {
			return err
		}
	}
	switch {
	case target == nil:
	case target.is(source):
		return errSameTable
	case c.Follow && source.replicatesTo(target) && target.replicatesTo(source):
		return errors.New("the source and the target are replicas of one global table, so the copy would overwrite new writes with old ones; if they are in separate deployments, use the same region of both")
	case !c.Merge:
		return fmt.Errorf("table %s already exists at %s: choose another --target-table, or use --merge to add to it, replacing items with the same key", c.TargetTable, c.Target.endpoint.URL)
	default:
		if c.Follow {
			if state.Exclusive, err = c.Target.isEmpty(ctx, c.TargetTable); err != nil && !isUnavailableOperation(err) && !isException(err, notFound) {
				return err
			}
		}
		return target.checkKeys(source.definition)
	}
	// Saved first, so that a kill cannot leave a table that the next run does not recognize.
	if err := state.save(); err != nil {
		return err
	}
	definition := *source.definition
	if policies.Stream == "" && len(policies.StreamTags) == 0 && !mayDenySetting(policies, "UpdateTable") {
		definition.StreamSpecification = nil
	}
	definition.ResourcePolicy = c.Target.initialPolicy(ctx, policies)
	err = explainInitialPolicy(c.Target.create(ctx, c.TargetTable, definition))
	state.created = err == nil
	if isException(err, "ValidationException", "AccessDeniedException") {
		return errors.Join(err, os.Remove(state.path))
	}
	return err
}

func (c Copy) resume(ctx context.Context, state *checkpoint, source, target *table) (err error) {
	ours := state.TargetID == target.identity()
	if state.TargetID == "" { // interrupted during CreateTable
		if _, err = c.Target.awaitActive(ctx, c.TargetTable); err == nil {
			ours, err = c.Target.isEmpty(ctx, c.TargetTable)
		}
	}
	if err != nil {
		return err
	}
	if !ours || state.SourceID != source.identity() {
		return fmt.Errorf("the source or target table was replaced since the copy began: delete %s to start over", state.path)
	}
	if !state.Scanned {
		c.Console.printf("resuming after %s", countItems(state.items()))
	}
	return target.checkKeys(source.definition)
}

func (c Copy) copyItems(ctx context.Context, state *checkpoint, source *table) error {
	rules, err := rulesOf(source.definition)
	if err != nil {
		return err
	}
	var done atomic.Int64
	done.Store(state.items())
	reads, writes := source.unitsAfter(done.Load())
	demands := forecast{c.Source.readDemand(c.Table, reads), c.Target.writeDemand(c.TargetTable, writes)}
	defer c.Console.track("copying", &done, source.ItemCount, demands, c.Source, c.Target)()
	if c.Follow {
		warnOfSlowScan(c.Console, demands)
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(c.Parallel) // a resumed copy keeps its segments
	for segment, at := range state.Segments {
		group.Go(func() error {
			for !at.Done {
				limit := c.Source.meter(c.Table).pageLimit(c.Target.meter(c.TargetTable))
				items, err := c.Source.scanPage(ctx, scanRequest{TableName: c.Table, Segment: segment, TotalSegments: len(state.Segments), Limit: limit}, &at)
				if err != nil {
					return err
				}
				skipped, err := c.Target.writeAll(ctx, c.TargetTable, rules.keys, puts(items), c.SkipRejected != "")
				if err = markDenied(err); err == nil && c.Follow {
					err = state.sample(c.Target, rules.keys, items, skipped)
				}
				if err != nil {
					return err
				}
				if err := state.advance(segment, at, skipped); err != nil {
					return err
				}
				done.Add(int64(len(items)))
			}
			return nil
		})
	}
	return group.Wait()
}

// applySettings runs last, so that the copied items do not fill the stream. It is idempotent.
func (c Copy) applySettings(ctx context.Context, stream *types.StreamSpecification, ttl string) error {
	target, err := c.Target.awaitActive(ctx, c.TargetTable)
	if err == nil && stream != nil && target.definition.StreamSpecification == nil {
		if err = c.Target.do(ctx, "UpdateTable", &dynamodb.UpdateTableInput{TableName: &c.TargetTable, StreamSpecification: stream}); err == nil {
			_, err = c.Target.awaitActive(ctx, c.TargetTable)
		}
	}
	if err != nil || ttl == "" {
		return err
	}
	if current, err := c.Target.ttlAttribute(ctx, c.TargetTable); err != nil || current == ttl {
		return err
	}
	return c.Target.do(ctx, "UpdateTimeToLive", &dynamodb.UpdateTimeToLiveInput{
		TableName: &c.TargetTable, TimeToLiveSpecification: &types.TimeToLiveSpecification{AttributeName: &ttl, Enabled: aws.Bool(true)},
	})
}

// ttlAttribute returns "" if TTL is off.
func (c *Client) ttlAttribute(ctx context.Context, table string) (string, error) {
	var out struct{ TimeToLiveDescription *types.TimeToLiveDescription }
	err := c.do(ctx, "DescribeTimeToLive", &dynamodb.DescribeTimeToLiveInput{TableName: &table}, &out)
	if d := out.TimeToLiveDescription; d != nil && (d.TimeToLiveStatus == types.TimeToLiveStatusEnabled || d.TimeToLiveStatus == types.TimeToLiveStatusEnabling) {
		return aws.ToString(d.AttributeName), err
	}
	return "", err
}

// dropInvalidSettingTags omits the tags that Roundtable would refuse as invalid settings. DynamoDB and earlier
// releases accept them.
func (c Copy) dropInvalidSettingTags(definition *dynamodb.CreateTableInput) {
	var keys schema.Table
	for _, k := range definition.KeySchema {
		if attribute := (schema.KeyAttribute{Name: aws.ToString(k.AttributeName)}); k.KeyType == types.KeyTypeHash {
			keys.Partition = attribute
		} else {
			keys.Sort = &attribute
		}
	}
	definition.Tags = slices.DeleteFunc(definition.Tags, func(tag types.Tag) bool {
		err := tables.CheckSettingTag(&keys, aws.ToString(tag.Key), aws.ToString(tag.Value))
		if err != nil {
			c.Console.printf("warning: the tag %s was not copied: %v", aws.ToString(tag.Key), err)
		}
		return err != nil
	})
}
