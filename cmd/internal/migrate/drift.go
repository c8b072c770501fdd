package migrate

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

// settingsInterval is how often a follower compares the settings, which the stream does not carry.
const settingsInterval = 5 * time.Second

// drift is what a follower knows about the settings of its tables.
type drift struct {
	// Checked is when the last comparison began, and Differences is its result.
	Checked     time.Time   `json:"checked,omitzero"`
	Differences differences `json:"differences,omitempty"`
	// Intended are those that an existing target began with, or that the last cutover accepted.
	Intended differences `json:"intended,omitempty"`
	// TargetTTLs are the attributes by which the target has expired items. Turning TTL off does not bring those back.
	TargetTTLs []string `json:"targetTtls,omitempty"`
}

func (d *drift) noteTTL(attribute string) {
	if attribute != "" && !slices.Contains(d.TargetTTLs, attribute) {
		d.TargetTTLs = append(d.TargetTTLs, attribute)
	}
}

// update records a comparison. existing says that the target was not created by the copy.
func (d *drift) update(source, target *settings, policies differences, began time.Time, existing bool) {
	all := append(diffSettings(source, target), policies...)
	if existing && d.Checked.IsZero() {
		d.Intended = slices.DeleteFunc(slices.Clone(all), func(x difference) bool { return x.losesItems(target) })
	}
	for i, x := range all {
		all[i].Accepted = x.Accepted || slices.Contains(d.Intended, x)
	}
	d.noteTTL(target.ttl)
	for _, attribute := range d.TargetTTLs {
		if attribute != source.ttl && attribute != target.ttl {
			all = append(all, difference{Kind: kindFormerTTL, Detail: fmt.Sprintf(
				"the target's former TTL on %q may have deleted items that the source keeps: run roundtable compare, and copy again if any are missing", attribute)})
		}
	}
	d.Checked, d.Differences = began, all
}

// checkSettings compares the settings, records the result and prints what is new.
func (f *follower) checkSettings(ctx context.Context) (source, target *settings, all differences, err error) {
	if err := f.checking.Acquire(ctx, 1); err != nil {
		return nil, nil, nil, err
	}
	defer f.checking.Release(1)
	began := time.Now()
	if source, target, err = readSettings(ctx, f.Source, f.Table, f.Target, f.TargetTable); err != nil {
		return nil, nil, nil, fmt.Errorf("compare the settings: %w", err)
	}
	var policies, back differences
	if !f.SkipPolicies {
		if policies, back, err = comparePolicies(ctx, f.Source, source.table, f.Target, target.table); err != nil {
			return nil, nil, nil, fmt.Errorf("compare the settings: %w", err)
		}
	}
	var applied bool
	f.locked(func() {
		f.policiesBack = back
		f.state.Settings.update(source, target, policies, began, !f.state.Creates)
		all, applied = f.state.Settings.Differences, f.state.Scanned || !f.state.Creates
	})
	if applied {
		for _, d := range all {
			if !d.Accepted && !slices.Contains(f.announced, d) {
				f.Console.printf("warning: this prevents the cutover: %s", d.Detail)
			}
		}
		f.announced = all
	}
	return source, target, all, nil
}

func (f *follower) watchSettings(ctx context.Context) error {
	for {
		if _, _, _, err := f.checkSettings(ctx); err != nil {
			return err
		}
		if !loop.Sleep(ctx, settingsInterval) {
			return context.Cause(ctx)
		}
	}
}
