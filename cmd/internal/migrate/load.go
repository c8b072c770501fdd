package migrate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/roundtabledb/roundtable/cmd/internal/project"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/transfer/format"
	"github.com/roundtabledb/roundtable/storage/item"
)

// Load holds a project's tables and items in memory, so every region that it is applied to gets the same.
// It is safe for concurrent use.
type Load struct {
	tables []loadedTable
}

type loadedTable struct {
	*project.Table
	rules *keyRules
	// items have distinct keys.
	items []item.Encoded
}

// ReadLoad reads and checks the files of a project. The arguments are those of project.Read.
func ReadLoad(ctx context.Context, arguments []string, o project.Options, console Console) (*Load, error) {
	p, err := project.Read(arguments, o)
	console.Warn(p.Warnings)
	if err != nil {
		return nil, err
	}
	l := &Load{}
	for _, t := range p.Tables {
		loaded := loadedTable{Table: t}
		if loaded.rules, err = rulesOf(&t.Create); err != nil {
			return nil, fmt.Errorf("%s: table %s: %w", t.Position, t.Name, err)
		}
		if err := loaded.readSeeds(ctx, p.Seeds, console); err != nil {
			return nil, err
		}
		l.tables = append(l.tables, loaded)
	}
	return l, nil
}

// Warn prints warnings.
func (c Console) Warn(warnings []string) {
	for _, warning := range warnings {
		c.printf("warning: %s", warning)
	}
}

func (t *loadedTable) readSeeds(ctx context.Context, seeds []project.Seed, console Console) error {
	var inputs []input
	for _, seed := range seeds {
		if seed.Table != t.Name {
			continue
		} else if seed.Text != nil {
			inputs = append(inputs, input{path: seed.Path, seed: seed})
			continue
		}
		found, err := findInputs(seed.Path, console)
		if err != nil {
			return err
		}
		for _, in := range found {
			in.seed = seed
			inputs = append(inputs, in)
		}
	}
	if len(inputs) == 0 {
		return nil
	}
	var spool bytes.Buffer
	staged, err := Import{Table: t.Name, Console: console}.stage(ctx, &t.Create, inputs, &spool)
	if err != nil {
		return err
	}
	console.Warn(staged.warnings)
	staged.warnOfDuplicates(console)
	r, err := format.NewReader(&spool, format.Options{Format: format.JSON, Trusted: true})
	if err != nil {
		return err
	}
	defer r.Close()
	for places := map[string]int{}; ; {
		it, err := r.Next()
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		key, err := t.rules.check(it)
		if err != nil {
			return err
		}
		if i, repeated := places[string(key)]; repeated {
			t.items[i] = it
		} else {
			places[string(key)], t.items = len(t.items), append(t.items, it)
		}
	}
}

// WithoutItems returns only the definitions, to try them on a server that can be discarded.
func (l *Load) WithoutItems() *Load {
	empty := &Load{slices.Clone(l.tables)}
	for i := range empty.tables {
		empty.tables[i].items = nil
	}
	return empty
}

// Target is a set of linked regions, which nobody else uses during a load.
type Target struct {
	// Regions has one client for each. Regional tables go to the first.
	Regions []*Client
	// Converge waits until all replicas are active and current. A single region does not need it.
	Converge func(context.Context) error
	// Dir is the data directory of the only region, or empty if no data outlasts the process.
	Dir string
}

// Apply adds the tables, indexes and settings that the target lacks, and the items that no earlier load has given
// to a table. It replaces and removes nothing but the values of tags, and warns of the differences that remain.
func (l *Load) Apply(ctx context.Context, target Target, console Console) error {
	history, err := readSeedHistory(ctx, target)
	if err != nil {
		return err
	}
	for _, t := range l.tables {
		if err := t.apply(ctx, target, history, console); err != nil {
			return fmt.Errorf("%s: table %s: %w", t.Position, t.Name, err)
		}
	}
	if err := history.save(); err != nil {
		return err
	}
	if len(target.Regions) > 1 {
		return target.Converge(ctx)
	}
	return nil
}

func (t loadedTable) apply(ctx context.Context, target Target, history *seedHistory, console Console) error {
	warnf := func(format string, args ...any) {
		console.printf("warning: %s: table %s: %s", t.Position, t.Name, fmt.Sprintf(format, args...))
	}
	p := place(t.Table, target, warnf)
	have, err := p.origin.describe(ctx, t.Name)
	if isException(err, notFound) {
		if err := p.create(ctx, target); err != nil {
			return err
		}
		if _, err := p.origin.writeAll(ctx, t.Name, t.rules.keys, puts(t.items), false); err != nil {
			return err
		}
		console.printf("created table %s%s with %s", t.Name, p.where(target), countItems(int64(len(t.items))))
		if target.Dir == "" {
			return nil
		} else if have, err = p.origin.describe(ctx, t.Name); err != nil {
			return errors.Unwrap(err)
		}
		return history.add(have, t, t.items)
	} else if err != nil {
		return errors.Unwrap(err) // the caller names the table
	}
	if err := have.checkKeys(&t.Create); err != nil {
		warnf("nothing is applied: %v; delete the table to create it again", err)
		return nil
	}
	deviations, err := p.origin.deviations(ctx, have, p.table)
	if err != nil {
		return err
	}
	for _, d := range deviations {
		if d.repair == nil {
			warnf("%s is not applied; delete the table to create it again", d.text)
		} else if err := d.repair(ctx); err == nil {
			console.printf("added %s to table %s", d.text, t.Name)
		} else if isException(err, "ValidationException", "LimitExceededException", "ResourceInUseException") {
			warnf("%s is not applied: %v", d.text, errors.Unwrap(err))
		} else {
			return err
		}
	}
	fresh, changed, err := history.compare(have, t)
	if err != nil {
		return err
	} else if changed > 0 {
		warnf("the change of %s in its seeds is not applied; delete the table to create it again", countItems(changed))
	}
	added, rejected, err := t.addMissing(ctx, p.origin, fresh)
	if err != nil {
		return err
	}
	for _, r := range rejected { // by an index that the definition lacks
		warnf("%v", r)
	}
	console.printf("kept table %s and added %s", t.Name, countItems(int64(added)))
	return history.add(have, t, slices.DeleteFunc(fresh, func(it item.Encoded) bool { return t.isAmong(it, rejected) }))
}

func (t loadedTable) isAmong(it item.Encoded, rejected []*rejection) bool {
	if len(rejected) == 0 {
		return false
	}
	key, _ := keyOf(it, t.rules.keys) // addMissing has taken it before
	text := awsjson.AppendItem(nil, key)
	return slices.ContainsFunc(rejected, func(r *rejection) bool { return bytes.Equal(r.Key, text) })
}

// addMissing writes the items whose keys the table does not have.
func (t loadedTable) addMissing(ctx context.Context, c *Client, all []item.Encoded) (added int, rejected []*rejection, _ error) {
	for items := range slices.Chunk(all, batchItems) {
		keys := make([]item.Encoded, len(items))
		for i, it := range items {
			var err error
			if keys[i], err = keyOf(it, t.rules.keys); err != nil {
				return 0, nil, err
			}
		}
		found, err := c.getAll(ctx, t.Name, t.rules.keys, keys)
		if err != nil {
			return 0, nil, err
		}
		var missing []item.Encoded
		for i, it := range items {
			if found[string(keys[i])] == nil {
				missing = append(missing, it)
			}
		}
		skipped, err := c.writeAll(ctx, t.Name, t.rules.keys, puts(missing), true)
		if err != nil {
			return 0, nil, err
		}
		added, rejected = added+len(missing)-len(skipped), append(rejected, skipped...)
	}
	return added, rejected, nil
}
