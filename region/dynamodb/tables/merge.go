package tables

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// mergeWait is how long a change of the merge tags waits for the table's partitions.
const mergeWait = 3 * time.Second

func invalidMergeTag(value string, cause error) error {
	return awsjson.Validationf("The Tag Value provided is invalid, Value: %s: %v", value, cause)
}

// checkMergeTags checks the merge tags that t is to get in place of old. It skips unchanged ones:
// Terraform repeats them in each replica, and an earlier release may have stored any value.
func checkMergeTags(t *schema.Table, strong bool, old, tags map[string]string) error {
	for _, key := range [...]string{catalog.ConflictResolutionTag, catalog.CountersTag} {
		value, tagged := tags[key]
		if before, had := old[key]; !tagged || had && before == value {
			continue
		}
		if err := catalog.CheckNewMergeTag(t, key, old[key], value); err != nil {
			return invalidMergeTag(value, err)
		}
		if strong && (key != catalog.ConflictResolutionTag || value != catalog.ResolveByItem) {
			return withStrong("The tag " + key)
		}
	}
	return nil
}

// mergeTagsChanged returns once this region's writes follow t's merge tags. The change is committed
// either way, so it only logs a partition that does not respond.
func (a *Control) mergeTagsChanged(ctx context.Context, t *catalog.Table) {
	a.warnOfIdleCounters(t)
	if err := a.awaitSettings(ctx, t, mergeWait); err != nil {
		a.log.Warn("some partitions have yet to apply a change of conflict resolution", "table", t.Name, "error", err)
	}
}

// warnOfIdleCounters logs counters that lack attribute resolution. They are not refused, because
// clients set and remove the two tags in any order.
func (a *Control) warnOfIdleCounters(t *catalog.Table) {
	if t.Tags[catalog.CountersTag] != "" && t.Tags[catalog.ConflictResolutionTag] != catalog.ResolveByAttribute {
		a.log.Warn("counters are not summed until the table has the tag "+catalog.ConflictResolutionTag+"="+catalog.ResolveByAttribute,
			"table", t.Name, "counters", t.Tags[catalog.CountersTag])
	}
}

// awaitSettings waits up to a timeout until all partitions of t have its settings.
func (a *Control) awaitSettings(ctx context.Context, t *catalog.Table, timeout time.Duration) error {
	if a.configure == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return a.configure(ctx, t)
}
