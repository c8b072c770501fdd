package antientropy

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// keepPass is how long a position outlives its last change, for example if its table is deleted.
const keepPass = 7 * 24 * time.Hour

func (p Pair) key() string { return p.TableID + "/" + p.Region }

// resume adopts the stored passes, once per term. Comparisons do not wait for a store that fails.
func (r *Repairer) resume() {
	if r.resumed || len(r.schedule) == 0 {
		return
	}
	records, err := r.options.Tables.LoadPasses(r.ctx)
	r.noteStore(err)
	r.resumed = err == nil
	for pair, e := range r.schedule {
		record, ok := records[pair.key()]
		if !ok {
			continue
		}
		e.stored = true
		p := new(pass)
		if err := json.Unmarshal(record, p); err != nil || p.Phase >= finished {
			r.options.Logger.Warn("repair: cannot read the position of a comparison, starting over", "key", pair.key(), "error", err)
		} else if p.Replicas == e.replicas && (e.pass == nil || e.pass.Worked < p.Worked) {
			e.pass, e.at = p, time.Time{}
		}
	}
}

// save stores the position of a long pass, and deletes that of a finished one.
func (r *Repairer) save(pair Pair, e *scheduleEntry) {
	switch {
	case e.pass.Phase != finished && e.pass.long():
		record, err := json.Marshal(e.pass)
		if err == nil {
			e.stored, err = true, r.options.Tables.SavePass(r.ctx, pair.key(), record, keepPass)
		}
		r.noteStore(err)
	case e.pass.Phase == finished && e.stored:
		err := r.options.Tables.SavePass(r.ctx, pair.key(), nil, 0)
		e.stored = err != nil
		r.noteStore(err)
	}
}

// noteStore logs the first of a series of failures.
func (r *Repairer) noteStore(err error) {
	if err != nil && !r.storeFails && r.ctx.Err() == nil {
		r.options.Logger.Info("repair: failed to load or store the position of a comparison, will retry", "error", err)
	}
	r.storeFails = err != nil
}

// verificationKey is shared by all runs, so only the latest long one can be resumed.
func verificationKey(t *catalog.Table, region string) string {
	return "verify/" + Pair{region, t.Global.ID}.key()
}

// passOf returns the stored pass of a resumed verification. Otherwise, and with an error, it returns a new one.
func (r *Repairer) passOf(v *verification, t *catalog.Table, region string) (*pass, error) {
	fresh := newPass(t, region)
	fresh.Run = v.name
	if !v.resumed {
		return fresh, nil
	}
	records, err := r.options.Tables.LoadPasses(r.ctx)
	if err != nil {
		return fresh, fmt.Errorf("load the position: %w", err)
	}
	p := new(pass)
	if json.Unmarshal(records[verificationKey(t, region)], p) != nil || p.Run != v.name || p.Replicas != fresh.Replicas || p.Phase > finished {
		r.options.Logger.Info("repair: the verification has no position to resume, starting at the first key", "table", t.Name, "remote_region", region)
		return fresh, nil
	}
	return p, nil
}

// saveVerification stores the position of a verification. A finished one is kept too, because it may have
// ended after its command was interrupted.
func (r *Repairer) saveVerification(t *catalog.Table, region string, p *pass) {
	record, err := json.Marshal(p)
	if err == nil {
		err = r.options.Tables.SavePass(r.ctx, verificationKey(t, region), record, keepPass)
	}
	if err != nil && r.ctx.Err() == nil {
		r.options.Logger.Info("repair: failed to store the position of a verification", "table", t.Name, "error", err)
	}
}
