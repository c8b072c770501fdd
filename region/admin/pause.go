package admin

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/storage"
)

// pausePath begins the paths by which operators pause replication:
//
//	POST /replication/{table}/{region}/{pause or resume}[?report=true]
const pausePath = "/replication/"

// RefusalFunc returns why a remote region refuses the changes to a table, or "" if it accepts them.
type RefusalFunc func(ctx context.Context, t *catalog.Table, remote string) (string, error)

// PauseOutcome qualifies the success of a pause or a resume. The zero value says that it took effect.
type PauseOutcome struct {
	// Unchanged says that this region was in the requested state already.
	Unchanged bool `json:"unchanged,omitempty"`
	// Refusal is why replication is still stopped after a resume, such as a pause in the other region.
	Refusal string `json:"refusal,omitempty"`
	// Unconfirmed is why the other region could not be asked.
	Unconfirmed string `json:"unconfirmed,omitempty"`
}

// pauseReplication pauses or resumes a table's replication with another region. It responds with a
// PauseOutcome on request, and to a resume that has achieved nothing. Otherwise there is no body.
func pauseReplication(self string, tables tables.Tables, refusal RefusalFunc, what string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), changeTimeout)
		defer cancel()
		region, report, outcome := r.PathValue("region"), r.URL.Query().Get("report") == "true", PauseOutcome{Unchanged: true}
		t, err := tables.UpdateTable(ctx, r.PathValue("table"), func(t *catalog.Table) error {
			paused := slices.DeleteFunc(slices.Clone(t.Paused), func(name string) bool { return name == region })
			// A pause can always be lifted, whatever the state of the replica.
			if err := pausable(t, self, region); err != nil && (what == "pause" || len(paused) == len(t.Paused)) {
				return err
			}
			if what == "pause" {
				paused = append(paused, region)
				slices.Sort(paused)
			}
			t.Paused, outcome.Unchanged = paused, outcome.Unchanged && len(paused) == len(t.Paused)
			return nil
		})
		if err != nil {
			opsguard.Refuse(w, err, http.StatusConflict)
			return
		}
		if what == "resume" && refusal != nil && (report || outcome.Unchanged) {
			if err := pausable(t, self, region); err != nil {
				outcome.Refusal = err.Error()
			} else if outcome.Refusal, err = refusal(ctx, t, region); err != nil {
				outcome.Unconfirmed = err.Error()
			}
		}
		if !report && outcome.Refusal == "" {
			w.WriteHeader(http.StatusNoContent)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(outcome) // fails only if the caller has left
	})
}

// pausable returns an error if a table does not replicate with a region.
func pausable(t *catalog.Table, self, region string) error {
	switch {
	case region == self:
		return storage.Validationf("%s is the region of this node: specify a remote region", region)
	case t.Strong != nil:
		return storage.Validationf("table %s is strongly consistent: its replication is synchronous and cannot be paused", t.Name)
	case t.Global == nil || !t.Global.Members[region].Present:
		return storage.Validationf("table %s has no replica in region %q", t.Name, region)
	}
	return nil
}
