package usagereport

import (
	"cmp"
	"context"
	"math"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// The ways to group a report. ByTag is followed by a tag's key.
const (
	ByAccount = "account"
	ByTable   = "table"
	ByTag     = "tag:"
)

// Report is the usage of one region in one month.
type Report struct {
	Region string `json:"region"`
	Month  string `json:"month"`
	By     string `json:"by"`
	Rows   []Row  `json:"rows"`
	Total  Usage  `json:"total"`
	// Gaps is empty if all days are complete.
	Gaps []Gap `json:"gaps"`
}

// Row is the usage of an account, of a table, or of an account's tables with one value of a tag.
type Row struct {
	Account     string `json:"account,omitempty"`
	AccountName string `json:"accountName,omitempty"`
	Table       string `json:"table,omitempty"`
	TableID     string `json:"tableId,omitempty"`
	Deleted     bool   `json:"deleted,omitempty"`
	// TagValue is nil for the tables without the tag.
	TagValue *string `json:"tagValue,omitempty"`
	Usage
}

// Usage has the sums of a month. StoredBytes and BackupBytes are averages over the month, or over its part so far.
type Usage struct {
	ReadUnits            float64 `json:"readUnits"`
	WriteUnits           float64 `json:"writeUnits"`
	ReplicatedWriteUnits float64 `json:"replicatedWriteUnits"`
	StoredBytes          int64   `json:"storedBytes"`
	BackupBytes          int64   `json:"backupBytes"`
	ReplicatedBytes      int64   `json:"replicatedBytes"`
}

func (a amounts) over(period time.Duration) Usage {
	average := func(byteSeconds float64) int64 { return int64(math.Round(byteSeconds / max(period.Seconds(), 1))) }
	return Usage{a.ReadUnits, a.WriteUnits, a.ReplicatedWriteUnits, average(a.StoredByteSeconds), average(a.BackupByteSeconds), int64(a.ReplicatedBytes)}
}

// query selects a report. member, if set, restricts it to that account.
type query struct {
	month      month
	by, member string
}

func parseQuery(r *http.Request, now time.Time) (query, error) {
	values, current := r.URL.Query(), monthOf(now)
	q := query{month: current, by: cmp.Or(values.Get("by"), ByAccount)}
	if call := opsguard.Caller(r); call != nil && call.Caller != nil {
		q.member = call.Caller.Member
	}
	if key, isTag := strings.CutPrefix(q.by, ByTag); q.by != ByAccount && q.by != ByTable && (!isTag || key == "") {
		return q, storage.Validationf("cannot group by %.64q: use account, table or tag:KEY", q.by)
	}
	if text := values.Get("month"); text != "" {
		start, err := time.Parse(monthLayout, text)
		if oldest := current.plus(-PastMonths); err != nil || start.Before(oldest.Time) || start.After(current.Time) {
			return q, storage.Validationf("%.64q is not a month from %s to %s", text, oldest.Format(monthLayout), current.Format(monthLayout))
		}
		q.month = monthOf(start)
	}
	return q, nil
}

// group identifies a row.
type group struct {
	member, table, tableID, tagValue string
	untagged                         bool
}

// sum adds up the totals of all writers by row.
func (q query) sum(ctx context.Context, s store) (map[group]amounts, error) {
	sums := map[group]amounts{}
	for t, err := range totals(ctx, s, q.month.key()) {
		if err != nil {
			return nil, err
		}
		member, name := schema.SplitName(t.Name)
		if q.member != "" && member != q.member {
			continue
		}
		g := group{member: member}
		if key, isTag := strings.CutPrefix(q.by, ByTag); isTag {
			value, tagged := t.Tags[key]
			g.tagValue, g.untagged = value, !tagged
		} else if q.by == ByTable {
			g.table, g.tableID = name, t.ID
		}
		sum := sums[g]
		sum.add(t.Amounts)
		sums[g] = sum
	}
	return sums, nil
}

type reporter struct {
	env *service.Env
	// own is nil if this node does not record.
	own *recorder
	// busy lets reports take one CPU at most. Each first takes its account's lock, so that accounts take turns.
	busy      lock
	byAccount sync.Map // lock
	// forced is when a report last stored this node's totals. busy guards it.
	forced time.Time
}

func (r *reporter) serve(ctx context.Context, request *http.Request) (any, error) {
	q, err := parseQuery(request, r.env.Node().Now())
	if err != nil {
		return nil, err
	}
	var report *Report
	err = r.inTurn(ctx, q.member, func() (err error) {
		report, err = r.report(ctx, q)
		return err
	})
	return report, err
}

func (r *reporter) inTurn(ctx context.Context, member string, f func() error) error {
	own, _ := r.byAccount.LoadOrStore(member, make(lock, 1))
	return own.(lock).do(ctx, func() error { return r.busy.do(ctx, f) })
}

func (r *reporter) report(ctx context.Context, q query) (*Report, error) {
	if r.own != nil && (q.member == "" || time.Since(r.forced) >= forceInterval) {
		bounded, cancel := context.WithTimeout(ctx, flushTimeout)
		_ = r.own.store(bounded) // the coverage shows a node that keeps failing
		cancel()
		r.forced = time.Now()
	}
	writers, err := loadCoverage(ctx, r.env.System)
	if err != nil {
		return nil, err
	}
	if r.own == nil && len(writers) == 0 {
		return nil, storage.Validationf("usage is not recorded, because the metric history is turned off (--metric-history=false)")
	}
	sums, err := q.sum(ctx, r.env.System)
	if err != nil {
		return nil, err
	}
	report := &Report{
		Region: r.env.Region, Month: q.month.Format(monthLayout), By: q.by, Rows: []Row{},
		Gaps: findGaps(q.month, r.env.Node().Now(), writers, reachability(r.env)),
	}
	period := earlier(writers[sizeWriter].Through, q.month.plus(1).Time).Sub(q.month.Time)
	var all amounts
	for g, sum := range sums {
		all.add(sum)
		report.Rows = append(report.Rows, r.row(q, g, sum.over(period)))
	}
	report.Total = all.over(period)
	slices.SortFunc(report.Rows, func(a, b Row) int { return slices.Compare(a.sortKey(), b.sortKey()) })
	return report, nil
}

func (r *reporter) row(q query, g group, u Usage) Row {
	row := Row{Usage: u, Table: g.table}
	if strings.HasPrefix(q.by, ByTag) && !g.untagged {
		row.TagValue = &g.tagValue
	}
	row.Account = cmp.Or(g.member, r.env.Account, cluster.DefaultAccount)
	if a := r.env.Accounts.Member(g.member); a != nil {
		row.AccountName = a.Name
	}
	if q.by == ByTable && g.table != otherTables {
		t := r.env.Node().Catalog().State().Tables[schema.QualifiedName(g.member, g.table)]
		row.TableID, row.Deleted = g.tableID, t == nil || t.ID != g.tableID
	}
	return row
}

// sortKey puts the tables without the tag last.
func (r Row) sortKey() []string {
	if r.TagValue != nil {
		return []string{"", *r.TagValue, r.Account}
	}
	return []string{"-", r.Account, r.Table, r.TableID}
}
