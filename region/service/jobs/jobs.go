// Package jobs starts a node's manager of resumable jobs and its delivery of the change journal, and exports
// their metrics. They are implemented in cluster/job and cluster/feed.
package jobs

import (
	"context"
	"maps"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
	"github.com/roundtabledb/roundtable/region/service/problem"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// minTaskMemory is a task's budget on the smallest nodes.
const minTaskMemory = 8 << 20

// Feature runs resumable jobs. It sets Env.Jobs and Env.MemoryBudget.
// Jobs slow down while the count of requests grows.
func Feature(concurrency int, requests func() uint64) service.Feature {
	return func(env *service.Env) (service.Service, error) {
		env.Jobs = job.New(job.Options{Node: env.Node(), Table: env.System, Concurrency: concurrency, Requests: requests, Logger: env.Logger})
		// All tasks together get half as much as the storage engine.
		env.MemoryBudget = max(env.NodeMemory/2/int64(env.Jobs.Concurrency()), minTaskMemory)
		return service.Service{
			Run:      env.Jobs.Run,
			Status:   service.NewSection("jobs", func() map[string]status.JobCount { return countJobs(env.Jobs.Stats()) }, activeJobs),
			Problems: func(l *problem.List) { addFailures(l, env.Jobs.Stats()) },
			Metrics:  observeJobs(env.Meters, env.Jobs.Stats),
		}, nil
	}
}

func countJobs(stats job.Stats) map[string]status.JobCount {
	counts := map[string]status.JobCount{}
	for kind, s := range stats.Kinds {
		if s.Active > 0 {
			counts[kind] = status.JobCount{Active: s.Active, Retrying: s.Retrying}
		}
	}
	return counts
}

// addFailures names neither a job nor its error, which need the ListJobs permission.
func addFailures(l *problem.List, stats job.Stats) {
	for _, kind := range slices.Sorted(maps.Keys(stats.Kinds)) {
		if time.Since(stats.Kinds[kind].LastFailure) < 15*time.Minute {
			l.Add(problem.JobFailed, problem.Subject{Kind: kind}, "a job of kind %s has failed in the last 15 minutes", kind)
		}
	}
}

// activeJobs takes the maximum, because a deposed coordinator may report the same jobs.
func activeJobs(reports map[cluster.NodeID]map[string]status.JobCount) map[string]status.JobCount {
	all := map[string]status.JobCount{}
	for _, r := range reports {
		for kind, count := range r {
			all[kind] = status.JobCount{Active: max(all[kind].Active, count.Active), Retrying: max(all[kind].Retrying, count.Retrying)}
		}
	}
	return all
}

func observeJobs(meters metric.MeterProvider, stats func() job.Stats) *metrics.Set {
	m := metrics.NewSet(meters, "node")
	active := m.IntGauge("roundtable.jobs.active", "{job}", "Unfinished jobs that the node coordinates, by kind.")
	retrying := m.IntGauge("roundtable.jobs.retrying", "{job}", "Active jobs that are retrying an error, by kind.")
	ended := m.IntCounter("roundtable.jobs.ended", "{job}", "Jobs that ended while the node coordinated them, by kind and state.")
	retries := m.IntCounter("roundtable.jobs.retries", "{retry}", "Transient errors of the jobs that the node coordinates, by kind.")
	steps := m.IntCounter("roundtable.jobs.steps", "{step}", "Task checkpoints that the node has stored, by kind.")
	throttled := m.FloatCounter("roundtable.jobs.throttled", "s", "Time that jobs on the node have paused in favor of clients.")
	return m.OnScrape(func(_ context.Context, o metric.Observer) {
		all := stats()
		o.ObserveFloat64(throttled, all.Throttled.Seconds())
		for name, s := range all.Kinds {
			kind := metric.WithAttributes(attribute.String("kind", name))
			o.ObserveInt64(active, s.Active, kind)
			o.ObserveInt64(retrying, s.Retrying, kind)
			o.ObserveInt64(retries, s.Retries, kind)
			o.ObserveInt64(steps, s.Steps, kind)
			for state, count := range map[job.State]int64{job.Succeeded: s.Succeeded, job.Failed: s.Failed, job.Canceled: s.Canceled} {
				o.ObserveInt64(ended, count, kind, metric.WithAttributes(attribute.String("state", string(state))))
			}
		}
	})
}

// FindProblems adds the jobs that are being retried in a region's status.
func FindProblems(l *problem.List, s *status.Status) {
	for _, kind := range slices.Sorted(maps.Keys(s.Jobs)) {
		if n := s.Jobs[kind].Retrying; n > 0 {
			l.Add(problem.JobRetrying, problem.Subject{Kind: kind}, "retrying %s after an error", problem.Plural(int(n), kind+" job"))
		}
	}
}
