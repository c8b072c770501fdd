package admin

import (
	"context"
	"errors"
	"net/http"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/storage"
)

// Jobs is the part of job.Manager that operators use.
type Jobs interface {
	List(ctx context.Context) ([]*job.Job, error)
	Cancel(ctx context.Context, id string) error
}

func listJobs(jobs Jobs) http.HandlerFunc {
	return opsguard.JSON(changeTimeout, http.StatusBadRequest, func(ctx context.Context, _ *http.Request) (any, error) {
		return jobs.List(ctx)
	})
}

func cancelJob(jobs Jobs) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), changeTimeout)
		defer cancel()
		id := r.PathValue("job")
		err := jobs.Cancel(ctx, id)
		if errors.Is(err, job.ErrNotFound) || errors.Is(err, job.ErrTooLate) {
			err = storage.Validationf("cancel %s: %v", id, err)
		}
		if err != nil {
			opsguard.Refuse(w, err, http.StatusBadRequest)
		}
	}
}
