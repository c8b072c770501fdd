package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/cespare/xxhash/v2"
	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cmd/internal/compare"
	"github.com/roundtabledb/roundtable/cmd/internal/project"
	"github.com/roundtabledb/roundtable/region/transfer/format"
	"github.com/roundtabledb/roundtable/storage/item"
)

// Import loads files into a table.
type Import struct {
	Target *Client
	Table  string
	Paths  []string
	// Definition creates the table if it does not exist. It may be nil.
	Definition *dynamodb.CreateTableInput
	// Schema is a Definition from a file, with TTL and the other settings that CreateTable does not take.
	Schema *project.Table
	// Options need no keys or attributes: those come from the table.
	Options format.Options
	// Merge allows a table that already has items.
	Merge bool
	// KeepLast allows input in which a key repeats. The last item of each key wins.
	KeepLast bool
	// SkipPolicies allows a table without the resource policies of Schema.
	SkipPolicies bool

	Parallel int
	Stdin    io.Reader
	Console  Console
}

// Run checks all input before it creates or writes anything.
func (m Import) Run(ctx context.Context) error {
	var inputs []input
	for _, path := range m.Paths {
		found, err := findInputs(path, m.Console)
		if err != nil {
			return err
		}
		inputs = append(inputs, found...)
	}
	global, unplaced := m.Schema, []string(nil)
	if m.Schema != nil {
		m.Schema = place(m.Schema, Target{Regions: []*Client{m.Target}}, func(format string, args ...any) {
			unplaced = append(unplaced, fmt.Sprintf(format, args...))
		}).table
		m.Definition = &m.Schema.Create
	}
	definition, existing, err := m.checkTarget(ctx)
	if err != nil {
		return err
	}
	policies, err := m.checkPolicies(ctx, existing)
	if err != nil {
		return fmt.Errorf("%s: %w", m.Schema.Position, err)
	}
	exists := existing != nil
	if exists && m.Schema != nil {
		m.reportDeviations(m.Target.replicaDeviations(ctx, m.Table, global))
	} else {
		for _, warning := range unplaced {
			m.warnOfSchema("%s", warning)
		}
	}
	spool, err := os.CreateTemp("", "roundtable-import-*")
	if err != nil {
		return err
	}
	if os.Remove(spool.Name()) != nil { // where an open file can be unlinked, not even a kill leaves it behind
		defer os.Remove(spool.Name())
	}
	defer spool.Close()
	staged, err := m.stage(ctx, definition, inputs, spool)
	if err == nil && !m.KeepLast {
		err = staged.refuseDuplicates()
	}
	if err != nil {
		return fmt.Errorf("%w\nnothing was imported", err)
	}
	m.Console.Warn(staged.warnings)
	if err := m.write(ctx, exists, policies, spool, staged); err != nil {
		return err
	}
	staged.warnOfDuplicates(m.Console)
	if staged.count.Load() == 0 {
		m.Console.printf("warning: the input contains no items")
	}
	m.Console.printf("imported %s into %s", countItems(staged.count.Load()-staged.duplicates), m.Table)
	m.Console.result(Result{"table": m.Table, "items": staged.count.Load() - staged.duplicates, "duplicates": staged.duplicates})
	return nil
}

func (m Import) warnOfSchema(format string, args ...any) {
	m.Console.printf("warning: %s: table %s: %s", m.Schema.Position, m.Table, fmt.Sprintf(format, args...))
}

// checkPolicies returns the policies that a new table must get. existing is nil unless the table exists.
func (m Import) checkPolicies(ctx context.Context, existing *table) (project.Policies, error) {
	if m.Schema == nil || m.SkipPolicies {
		return project.Policies{}, nil
	}
	p := m.Schema.Policies
	p.TableTags = m.Schema.Create.Tags
	switch {
	case p.Err != nil:
		return project.Policies{}, m.Target.requirePolicies(ctx, m.Console, p.Err)
	case existing != nil:
		return project.Policies{}, m.Target.requirePolicies(ctx, m.Console, m.Target.checkDenies(ctx, p, existing))
	case p.Unknown && !m.Target.trustsEveryone(ctx):
		return p, errors.New("the output of describe-table does not say whether the table has resource policies\n" +
			"write the file with `roundtable export --schema`, or " + skipAdvice)
	}
	return p, nil
}

// write creates the table unless it exists, and loads the items.
func (m Import) write(ctx context.Context, exists bool, policies project.Policies, spool io.ReadSeeker, staged *stager) (err error) {
	var created *table
	if !exists {
		if created, err = m.create(ctx, policies); err != nil {
			return err
		}
	}
	var done atomic.Int64
	switch err := markDenied(m.load(ctx, spool, staged, &done)); {
	case err == nil:
		return nil
	case errors.Is(err, errWriteDenied) && policies.Table != "" && done.Load() == 0:
		_, err = m.Target.discard(ctx, created, explainDenial(err))
		return err
	case errors.As(err, new(*rejection)):
		return fmt.Errorf("%w\nthe import is incomplete: correct or remove the item, and run it again with --merge", err)
	default:
		return fmt.Errorf("%w\nthe import is incomplete: run it again with --merge", err)
	}
}

// create returns the new table if it has got policies.
func (m Import) create(ctx context.Context, policies project.Policies) (created *table, err error) {
	if m.Schema == nil {
		return nil, m.Target.createDefined(ctx, m.Table, &project.Table{Create: *m.Definition})
	}
	definition := m.Schema.Create
	definition.ResourcePolicy = cmp.Or(m.Target.initialPolicy(ctx, policies), definition.ResourcePolicy)
	if err := m.Target.createDefined(ctx, m.Table, &project.Table{Create: definition}); err != nil {
		return nil, fmt.Errorf("%s: %w", m.Schema.Position, explainInitialPolicy(err))
	}
	// The items do not depend on TTL and recovery, which a server or a policy may refuse.
	if err := m.Target.enableTTL(ctx, m.Table, m.Schema.TTL); err != nil {
		m.warnOfSchema("TTL is not applied: %v", err)
	}
	if protects(policies) {
		if created, err = m.Target.awaitActive(ctx, m.Table); err != nil {
			return nil, err
		}
		if err := m.Target.requirePolicies(ctx, m.Console, m.Target.putPolicies(ctx, policies, created)); err != nil {
			_, err = m.Target.discard(ctx, created, fmt.Errorf("%s: %w", m.Schema.Position, err))
			return nil, err
		}
	}
	// This comes last, because a table that is deleted again would leave a backup.
	if err := m.Target.enableRecovery(ctx, m.Table, m.Schema.Recovery); err != nil {
		m.warnOfSchema("point-in-time recovery is not applied: %v", err)
	}
	return created, context.Cause(ctx)
}

// reportDeviations changes nothing, because an import may be aimed at a table in production.
func (m Import) reportDeviations(deviations deviationList, err error) {
	for _, d := range deviations {
		m.warnOfSchema("%s is not applied, because the table exists", d.text)
	}
	if err != nil {
		m.warnOfSchema("it exists, and not all its settings could be compared: %v", err)
	}
}

func (m Import) checkTarget(ctx context.Context) (d *dynamodb.CreateTableInput, existing *table, err error) {
	t, err := m.Target.describe(ctx, m.Table)
	switch {
	case isException(err, notFound) && m.Definition == nil:
		return nil, nil, fmt.Errorf("table %s does not exist: to create it, pass --partition-key or --schema", m.Table)
	case isException(err, notFound):
		return m.Definition, nil, nil
	case err != nil:
		return nil, nil, err
	case m.Definition != nil:
		err = t.checkKeys(m.Definition)
	}
	if err == nil && !m.Merge {
		var empty bool
		if empty, err = m.Target.isEmpty(ctx, m.Table); err == nil && !empty {
			err = fmt.Errorf("table %s is not empty: use --merge to add to it, replacing items with the same key", m.Table)
		}
	}
	if err == nil && m.Schema != nil {
		m.reportDeviations(m.Target.deviations(ctx, t, m.Schema))
	}
	return t.definition, t, err
}

func (m Import) stage(ctx context.Context, d *dynamodb.CreateTableInput, inputs []input, spool io.Writer) (s *stager, err error) {
	_, onDisk := spool.(*os.File)
	s = &stager{table: m.Table, options: m.Options, stdin: m.Stdin, keys: compare.NewKeys(!onDisk)}
	if s.rules, err = rulesOf(d); err != nil {
		return nil, err
	}
	s.options.Keys, s.options.Attributes = s.rules.keys, s.rules.table.Attributes
	if s.spool, err = format.NewWriter(spool, format.JSON, format.Zstd); err != nil {
		return nil, err
	}
	defer m.Console.track("checking", &s.count, 0, nil)()
	// A read of a terminal or pipe cannot be cancelled, so an interrupt abandons it to the exiting process.
	done := make(chan error, 1)
	go func() { done <- s.stage(ctx, inputs) }()
	select {
	case err = <-done:
		return s, err
	case <-ctx.Done():
		return s, context.Cause(ctx)
	}
}

// batch holds items by key, because BatchWriteItem rejects duplicates.
type batch map[string]item.Encoded

func (m Import) load(ctx context.Context, spool io.ReadSeeker, staged *stager, done *atomic.Int64) error {
	if _, err := spool.Seek(0, io.SeekStart); err != nil {
		return err
	}
	r, err := format.NewReader(spool, format.Options{Format: format.JSON, Trusted: true})
	if err != nil {
		return err
	}
	defer r.Close()
	defer m.Console.track("importing", done, staged.count.Load(), forecast{m.Target.writeDemand(m.Table, max(1, staged.units))}, m.Target)()
	group, ctx := errgroup.WithContext(ctx)
	queues := make([]chan batch, m.Parallel)
	for i := range queues {
		queues[i] = make(chan batch, 1)
		group.Go(func() error {
			for b := range queues[i] {
				if _, err := m.Target.writeAll(ctx, m.Table, staged.rules.keys, puts(slices.Collect(maps.Values(b))), false); err != nil {
					return err
				}
				done.Add(int64(len(b)))
			}
			return nil
		})
	}
	group.Go(func() error { return distribute(ctx, r, staged.rules, queues) })
	return group.Wait()
}

// distribute sends equal keys to the same queue, so that the last item wins. It closes the queues.
func distribute(ctx context.Context, r *format.Reader, rules *keyRules, queues []chan batch) error {
	pending := make([]batch, len(queues))
	for i, queue := range queues {
		pending[i] = batch{}
		defer close(queue)
	}
	flush := func(i int) {
		select {
		case queues[i] <- pending[i]:
			pending[i] = batch{}
		case <-ctx.Done():
		}
	}
	for ctx.Err() == nil {
		it, err := r.Next()
		if err == io.EOF {
			break
		} else if err != nil {
			return err
		}
		key, err := rules.table.EncodeKeyOf(it)
		if err != nil {
			return err
		}
		i := int(xxhash.Sum64(key) % uint64(len(queues)))
		if pending[i][string(key)] = it; len(pending[i]) == batchItems || len(pending[i])*len(it) > batchBytes/2 {
			flush(i)
		}
	}
	for i := range queues {
		flush(i)
	}
	return context.Cause(ctx)
}
