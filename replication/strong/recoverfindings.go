package strong

import (
	"encoding/base64"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/strong/internal/txncheck"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
)

// TransactionFindings lists the transactions that a forced recovery has kept only in part.
type TransactionFindings struct {
	// Partial is in order of time. Omitted counts those that do not fit.
	Partial []PartialTransaction `json:"partial,omitempty"`
	Omitted int                  `json:"omitted,omitempty"`
	// Unchecked says why there may be more.
	Unchecked []string `json:"unchecked,omitempty"`
}

// PartialTransaction is a committed transaction that some of its items lack. Lost may be incomplete.
type PartialTransaction struct {
	Committed time.Time         `json:"committed"`
	Kept      []TransactionItem `json:"kept"`
	Lost      []TransactionItem `json:"lost"`
}

// TransactionItem names an item. Key is in DynamoDB's JSON format.
type TransactionItem struct {
	Table string                       `json:"table"`
	Key   map[string]map[string]string `json:"key"`
}

// add merges the findings of another check. Both may have found a transaction, which must be repaired only once.
func (f *TransactionFindings) add(other *TransactionFindings) {
	listed := map[string]bool{}
	for _, x := range f.Partial {
		listed[fmt.Sprint(x)] = true
	}
	for _, x := range other.Partial {
		if !listed[fmt.Sprint(x)] {
			f.Partial = append(f.Partial, x)
		}
	}
	slices.SortStableFunc(f.Partial, func(a, b PartialTransaction) int { return a.Committed.Compare(b.Committed) })
	f.Unchecked, f.Omitted = append(f.Unchecked, other.Unchecked...), f.Omitted+other.Omitted
}

func describeFindings(result txncheck.Result, tables map[string]*catalog.Table) TransactionFindings {
	found := TransactionFindings{Omitted: result.Omitted}
	for _, x := range result.Partial {
		found.Partial = append(found.Partial, PartialTransaction{
			Committed: time.UnixMilli(x.Millis).UTC(), Kept: describeItems(x.Kept, tables), Lost: describeItems(x.Lost, tables),
		})
	}
	type cause struct {
		table   string
		damaged bool
	}
	described := map[cause]bool{}
	for _, gap := range result.Gaps { // the oldest of each table comes first
		if t, why := tables[gap.Table], (cause{gap.Table, gap.Damaged}); hadStrongTransactions(t) && !described[why] {
			described[why] = true
			found.Unchecked = append(found.Unchecked, describeGap(gap, t.Name))
		}
	}
	return found
}

func describeGap(gap txncheck.Gap, table string) string {
	const unlisted = "only the transactions of the last ten minutes were checked"
	switch {
	case gap.Damaged:
		return fmt.Sprintf("A partition of table %s is damaged, and its transactions were not checked.", table)
	case gap.Millis == 0:
		return fmt.Sprintf("A partition of table %s had no copy, and %s.", table, unlisted)
	}
	return fmt.Sprintf("The copy of a partition of table %s ends at %s. It may lack later writes, and %s.",
		table, time.UnixMilli(gap.Millis).UTC().Format(time.RFC3339), unlisted)
}

func describeItems(places []command.ItemRef, tables map[string]*catalog.Table) []TransactionItem {
	items := make([]TransactionItem, len(places))
	for i, p := range places {
		t := tables[p.Table]
		items[i] = TransactionItem{Table: t.Name, Key: map[string]map[string]string{}}
		key, _ := t.DecodeKey(p.Key) // the transaction is listed even if its key is damaged
		for _, a := range key.All() {
			items[i].Key[a.Name] = map[string]string{a.Value.Kind().String(): keyText(a.Value)}
		}
	}
	return items
}

func keyText(v item.Value) string {
	switch v.Kind() {
	case item.N:
		return v.Number().String()
	case item.B:
		return base64.StdEncoding.EncodeToString([]byte(v.Str()))
	}
	return v.Str()
}
