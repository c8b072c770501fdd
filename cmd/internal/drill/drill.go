// Package drill runs a restore drill through a node's operations port: it has the region restore a
// table, compares the result with the live table as it was at that time, and has it deleted.
package drill

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/internal/compare"
	"github.com/roundtabledb/roundtable/region/backup/restore"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const (
	// retryTimeout is how long requests may fail, which is enough for a node to restart.
	retryTimeout   = 2 * time.Minute
	cleanupTimeout = time.Minute
	maxExamples    = 20
)

// Drill describes a drill.
type Drill struct {
	Table string
	// Post sends JSON to the operations port. Errors of kind storage.Validation are final.
	Post     func(ctx context.Context, path string, cursor restore.DrillCursor) (restore.DrillReply, error)
	Progress io.Writer

	id string
}

// Report is the outcome of a drill that got as far as a comparison.
type Report struct {
	Table          string    `json:"table"`
	TemporaryTable string    `json:"temporaryTable"`
	Time           time.Time `json:"time"`
	RestoreSeconds float64   `json:"restoreSeconds"`
	TotalSeconds   float64   `json:"totalSeconds"`
	compare.Counts
	// Written counts the keys that were written during the scan, and so compared by their old images.
	Written   int64        `json:"writtenKeys"`
	Examples  []Difference `json:"examples,omitempty"`
	CleanedUp bool         `json:"cleanedUp"`
}

// Difference is an item that was not restored as it was. Key is in DynamoDB JSON.
type Difference struct {
	Key  json.RawMessage `json:"key"`
	Kind compare.Kind    `json:"kind"`
}

// Run returns an error unless the tables are equal and the temporary one is gone. It cleans up even
// if ctx has ended. The report is nil if nothing was compared.
func (d Drill) Run(ctx context.Context) (*Report, error) {
	d.id = strings.ToLower(rand.Text()[:12])
	began, r := time.Now(), &Report{Table: d.Table, TemporaryTable: restore.DrillPrefix + d.id}
	// A mistyped endpoint fails at once. There is no table to clean up yet.
	start, err := d.post(ctx, restore.DrillBegin, restore.DrillCursor{})
	if err != nil {
		return nil, err
	}
	for _, name := range start.Others {
		fmt.Fprintf(d.Progress, "Table %s belongs to another drill. If that was killed, the region deletes it %v after its last request.\n", name, restore.DrillLease)
	}
	r.Time = start.Time
	items := compare.New()
	defer items.Close()
	err = d.collect(ctx, items, r)
	cleanup := d.cleanUp(ctx, r.TemporaryTable)
	if err == nil {
		err = r.compare(ctx, items, start.Keys)
	}
	if err != nil {
		return nil, errors.Join(err, cleanup)
	}
	r.CleanedUp, r.TotalSeconds = cleanup == nil, secondsSince(began)
	if n := r.Differences(); n > 0 {
		err = fmt.Errorf("the restored table differs from %s in %d items", d.Table, n)
	}
	return r, errors.Join(err, cleanup)
}

func secondsSince(t time.Time) float64 { return time.Since(t).Round(time.Millisecond).Seconds() }

// collect restores after the source's scan, so that the scan is not part of the measured time.
func (d Drill) collect(ctx context.Context, items *compare.Comparison, r *Report) (err error) {
	into := func(side compare.Side) func(restore.DrillItem) error {
		return func(it restore.DrillItem) error { return items.Set(side, it.Key, it.Digest) }
	}
	if _, err := d.step(ctx, restore.DrillSource, "scanning "+d.Table, into(compare.Source)); err != nil {
		return err
	}
	if r.Written, err = d.step(ctx, restore.DrillUndo, "reading the writes made during the scan", into(compare.Source)); err != nil {
		return err
	}
	began := time.Now()
	if _, err := d.step(ctx, restore.DrillRestore, "restoring to "+r.TemporaryTable, nil); err != nil {
		return err
	}
	r.RestoreSeconds = secondsSince(began)
	_, err = d.step(ctx, restore.DrillCopy, "scanning "+r.TemporaryTable, into(compare.Target))
	return err
}

func (d Drill) cleanUp(ctx context.Context, table string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if _, err := d.step(ctx, restore.DrillEnd, "cleaning up", nil); storage.KindOf(err) == storage.Validation {
		return fmt.Errorf("table %s may remain: %w", table, err)
	} else if err != nil {
		return fmt.Errorf("table %s may remain until the region deletes it, in about %v: %w", table, restore.DrillLease, err)
	}
	return nil
}

func (r *Report) compare(ctx context.Context, items *compare.Comparison, keys *schema.Table) (err error) {
	var invalid error
	r.Counts, err = items.Result(ctx, func(encoded []byte, kind compare.Kind) {
		if len(r.Examples) < maxExamples {
			key, err := keys.DecodeKey(encoded)
			r.Examples, invalid = append(r.Examples, Difference{awsjson.AppendItem(nil, item.Encode(key)), kind}), cmp.Or(invalid, err)
		}
	})
	slices.SortFunc(r.Examples, func(a, b Difference) int { return bytes.Compare(a.Key, b.Key) })
	return cmp.Or(err, invalid)
}

// step repeats a step until it is done, and returns the number of its items.
func (d Drill) step(ctx context.Context, step restore.DrillStep, title string, visit func(restore.DrillItem) error) (count int64, _ error) {
	fmt.Fprintln(d.Progress, title)
	var cursor restore.DrillCursor
	var status string
	pause, shown, answered := loop.Backoff{Min: 20 * time.Millisecond, Max: 500 * time.Millisecond}, time.Now(), time.Now()
	for ctx.Err() == nil {
		reply, err := d.post(ctx, step, cursor)
		switch {
		case err == nil:
			answered = time.Now()
		case ctx.Err() != nil:
			continue
		case storage.KindOf(err) == storage.Validation || time.Since(answered) > retryTimeout:
			return count, fmt.Errorf("%s: %w", title, err)
		default:
			reply = restore.DrillReply{Waiting: "retrying: " + err.Error()}
		}
		for _, it := range reply.Items {
			if err := visit(it); err != nil {
				return count, err
			}
		}
		if count += int64(len(reply.Items)); reply.Done {
			return count, nil
		}
		if status = ": " + cmp.Or(reply.Waiting, fmt.Sprint(count, " items")); time.Since(shown) >= 5*time.Second {
			shown = time.Now()
			fmt.Fprintln(d.Progress, title+status)
		}
		if reply.Waiting == "" {
			cursor = reply.DrillCursor
		} else {
			pause.Sleep(ctx)
		}
	}
	return count, fmt.Errorf("%s%s: %w", title, status, context.Cause(ctx))
}

func (d Drill) post(ctx context.Context, step restore.DrillStep, cursor restore.DrillCursor) (restore.DrillReply, error) {
	timeout := restore.DrillLease
	if step == restore.DrillRestore {
		// The cleanup must not overtake the request that creates the table.
		ctx, timeout = context.WithoutCancel(ctx), cleanupTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return d.Post(ctx, fmt.Sprintf("/drills/%s/%s/%s", url.PathEscape(d.Table), d.id, step), cursor)
}
