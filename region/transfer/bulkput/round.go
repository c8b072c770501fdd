package bulkput

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/limits/quota"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/region/dynamodb/items"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/transfer/ingest"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
)

const (
	// maxOldImages limits the puts of a round that may each return 400 KB.
	maxOldImages = 64
	// graceTime lets an interrupted round finish, so that its writes are counted.
	graceTime = 2 * time.Second
	// A task without write units asks again after ratePoll, and ends its step after rateWait, since
	// other jobs get its slot only between steps.
	ratePoll, rateWait = 25 * time.Millisecond, 2 * time.Second
)

// executeAll is a variable so that tests can delay a batch.
var executeAll = (*items.API).ExecuteAll

// verdict is what has become of a record.
type verdict uint8

const (
	undecided verdict = iota
	written
	conditionFailed
	rejected
)

// entry is a record of the batch.
type entry struct {
	ingest.Record
	// at is the command.Position.At of the put.
	at []byte
	// cmd is the put, if the record is valid for table.
	cmd   *command.Command
	table *catalog.Table

	verdict  verdict
	result   *command.Result
	reason   string
	oldImage item.Encoded
}

// round sends some of the pending puts at once, reports those that were not written, and stores the
// progress. If the table took none of the puts, refusal says why.
func (t *task) round(ctx context.Context) (refusal, _ error) {
	table, err := t.writableTable(ctx, t.spec)
	if err != nil {
		return nil, err
	}
	puts := t.choose(table)
	charges, err := t.awaitUnits(ctx, table, puts)
	if charges == nil || err != nil {
		return nil, err
	}
	ctx, cancel := withGrace(ctx)
	defer cancel()
	units, refusal := t.send(ctx, table, puts)
	for i := range charges {
		t.buckets.Settle(&charges[i], units)
	}
	// Another attempt has gone further. Unless its progress is lost, this fails, and leaves its reports alone.
	if slices.ContainsFunc(puts, (*entry).passed) {
		if err := t.save(ctx); err != nil {
			return nil, err
		}
	}
	// Without their report, records stay pending. The written ones must not: below command.VersionPositions,
	// an outage of the store would repeat them at every attempt.
	reportErr := t.report(ctx)
	before := len(t.pending)
	t.pending = slices.DeleteFunc(t.pending, func(e *entry) bool {
		if e.verdict == undecided || e.verdict != written && reportErr != nil {
			return false
		}
		if e.Unreadable {
			t.progress.Unread.Note(&e.Record, e.Cause)
		}
		if t.progress.object(t.name(e.Key)).add(&e.Record); e.verdict == rejected {
			t.progress.Failed++
		} else {
			t.progress.accept(table, e.result)
		}
		return true
	})
	if before > 0 && len(t.pending) == before {
		return refusal, reportErr
	}
	return nil, cmp.Or(t.save(ctx), reportErr)
}

func (e *entry) passed() bool { return e.result != nil && e.result.PositionStatus() == command.Passed }

// withGrace returns a context that ends graceTime after ctx.
func withGrace(ctx context.Context) (context.Context, context.CancelFunc) {
	later, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		loop.Sleep(later, graceTime)
		cancel()
	})
	return later, func() {
		stop()
		cancel()
	}
}

// choose rejects the pending records that PutItem would, and returns the next puts. Those of a round
// have no order, so a repeated key waits for a later one.
func (t *task) choose(table *catalog.Table) (puts []*entry) {
	keys, oldImages := map[string]bool{}, 0
	for _, e := range t.pending {
		if e.Invalid != "" {
			e.verdict, e.reason = rejected, e.Invalid
			continue
		}
		if e.table != table {
			cmd, err := items.PutCommand(&table.Table, e.Item, e.Condition)
			if err != nil {
				e.verdict, e.reason = rejected, awsjson.ExceptionOf(err).Message
				continue
			}
			cmd.ReturnOnFailure = cmd.Condition != nil && t.spec.ReportConditions
			e.cmd, e.table, e.verdict = cmd, table, undecided
		}
		if keys[string(e.cmd.Key)] {
			continue
		}
		if e.cmd.ReturnOnFailure {
			if oldImages++; oldImages > maxOldImages {
				break
			}
		}
		keys[string(e.cmd.Key)] = true
		puts = append(puts, e)
	}
	return puts
}

// awaitUnits takes the estimated cost of puts from the token buckets of the operation and the account, which all nodes share.
// It returns no charge if that takes too long, or if the puts have to be checked against a changed table.
func (t *task) awaitUnits(ctx context.Context, table *catalog.Table, puts []*entry) ([]quota.Charge, error) {
	charges := []quota.Charge{{Key: quota.Key{Table: t.jobs.JobID(t.id), Write: true}, Limit: quota.Limit{Rate: float64(t.spec.MaxWriteUnits)}}}
	account, limited := t.throttle.AccountCharge(table, true)
	switch {
	case t.spec.MaxWriteUnits == 0 && !limited || len(puts) == 0:
		return charges, ctx.Err()
	case limited && account.Limit.Rate == 0:
		return nil, job.Waiting(errors.New("the account's quota of write units is 0"))
	}
	for _, e := range puts {
		charges[0].Units += float64(item.WriteUnits(0, table.WriteSize(e.Item)))
	}
	if account.Units = charges[0].Units; limited {
		charges = append(charges, account)
	}
	for began := time.Now(); ctx.Err() == nil && !t.buckets.Admit(charges); {
		loop.Sleep(ctx, ratePoll)
		if current, _ := t.env.Node().Catalog().State().TableByID(table.ID); current != table || time.Since(began) >= rateWait {
			return nil, ctx.Err()
		}
	}
	return charges, ctx.Err()
}

// send decides the puts that the table takes or refuses for good. It returns the units that they
// consumed, and why one of the others has to be retried.
func (t *task) send(ctx context.Context, table *catalog.Table, puts []*entry) (units float64, refusal error) {
	if len(puts) == 0 {
		return 0, nil
	}
	at, err := t.env.Clusters().Locate(table)
	if err != nil {
		return 0, err
	}
	deadline, err := t.deadline(ctx, at)
	if err != nil {
		return 0, err
	}
	cmds := make([]router.TableCommand, len(puts))
	for i, e := range puts {
		if e.cmd.Deadline, e.cmd.Position = deadline, nil; at.Node.Level() >= command.VersionPositions {
			e.cmd.Position = t.position(e)
		}
		cmds[i] = router.TableCommand{Table: table, Command: e.cmd}
	}
	outcomes := executeAll(t.items, ctx, startOperation, cmds)
	for i, e := range puts {
		if err := e.decide(&outcomes[i]); err != nil {
			refusal = fmt.Errorf("write to table %s: %w", table.Name, err)
		} else if e.verdict != rejected {
			units += float64(e.result.WriteUnits())
			for _, w := range e.result.Indexes {
				units += float64(w.Units)
			}
		}
	}
	return units, refusal
}

// deadline returns the Deadline of a round's puts. It reads the clock before it checks that the job is
// running, so no deadline is more than writeTime after the job's end, wherever this node stalls.
func (t *task) deadline(ctx context.Context, at hosted.Located) (int64, error) {
	deadline := at.Node.Now().Add(writeTime).UnixMilli()
	j, err := t.jobs.Get(ctx, t.id)
	if err == nil && j.State != job.Running {
		err = job.Waiting(errors.New("the operation is ending"))
	}
	return deadline, err
}

// decide returns the error of a put that may succeed later.
func (e *entry) decide(out *router.Outcome) error {
	switch refusal := out.Result.Err; {
	case out.Err != nil: // including storage.Full for a full disk
		return out.Err
	case !out.Result.Final():
		return refusal
	case refusal == nil:
		e.verdict = written
	case refusal.Kind == storage.ConditionalCheckFailed:
		e.verdict, e.reason, e.oldImage = conditionFailed, refusal.Message, refusal.Item
	default:
		e.verdict, e.reason = rejected, refusal.Message
	}
	e.result = &out.Result
	return nil
}

// report writes the requested reports on the pending records that have a verdict.
func (t *task) report(ctx context.Context) error {
	var invalid, skipped []*entry
	for _, e := range t.pending {
		switch {
		case e.verdict == rejected && t.spec.ReportErrors:
			invalid = append(invalid, e)
		case e.verdict == conditionFailed && t.spec.ReportConditions:
			skipped = append(skipped, e)
		}
	}
	if err := t.writeReport(ctx, errorReport, invalid); err != nil {
		return err
	}
	if err := t.writeReport(ctx, conditionReport, skipped); err != nil {
		return err
	}
	if len(invalid)+len(skipped) > 0 {
		t.progress.Reports++
	}
	return nil
}
