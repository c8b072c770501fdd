package imports

import (
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/transfer/ingest"
)

// An outcome is shown only after the cleanup, when the table is ACTIVE or gone.
func TestStatusOfJob(t *testing.T) {
	ended := time.Unix(1, 0)
	for _, c := range []struct {
		job    job.Job
		status Status
		code   string
	}{
		{job.Job{State: job.Planning}, InProgress, ""},
		{job.Job{State: job.Running, Progress: job.Progress{Skipped: 1}}, InProgress, ""},
		{job.Job{State: job.Succeeded}, InProgress, ""},
		{job.Job{State: job.Failed, Code: codeTableExists}, InProgress, ""},
		{job.Job{State: job.Canceled}, Canceling, ""},
		{job.Job{State: job.Canceled, Ended: ended}, Canceled, ""},
		{job.Job{State: job.Succeeded, Ended: ended}, Completed, ""},
		{job.Job{State: job.Succeeded, Ended: ended, Progress: job.Progress{Skipped: 1}}, Failed, ingest.CodeInvalidItems},
		{job.Job{State: job.Failed, Ended: ended, Code: codeTableExists}, Failed, codeTableExists},
		{job.Job{State: job.Failed, Ended: ended}, Failed, codeInternal},
	} {
		m, err := importOf(&c.job)
		if err != nil || m.Status != c.status || m.FailureCode != c.code {
			t.Errorf("%+v: got %+v, %v", c.job, m, err)
		}
	}
}
