package regionrestore

import (
	"net/url"
	"strconv"
	"time"

	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/storage"
)

// The routes of the operations port. Arguments are in the query, where the audit log records them.
const (
	PlanPath  = "/restore/plan"
	StartPath = "/restore/start"
	PollPath  = "/restore/poll/"
)

// Query encodes the request.
func (r Request) Query() string {
	q := url.Values{
		"source-region": {r.Region}, "source-region-id": {r.RegionID}, "only": r.Tables,
		"latest": {strconv.FormatBool(r.Latest)}, "skip-policies": {strconv.FormatBool(r.SkipPolicies)},
		"replicas-lost": {strconv.FormatBool(r.ReplicasLost)}, "accept-inexact": {strconv.FormatBool(r.AcceptInexact)},
		"skip-resources": {strconv.FormatBool(r.SkipResources)}, "archive": {r.Archive}, "target-table": {r.TargetTable},
	}
	if r.Move != "" {
		q.Set("move", r.Move)
	}
	if !r.Time.IsZero() {
		q.Set("time", r.Time.UTC().Format(TimeLayout))
	}
	return q.Encode()
}

// ParseRequest decodes the result of Request.Query.
func ParseRequest(q url.Values) (r Request, err error) {
	r = Request{
		Region: q.Get("source-region"), RegionID: q.Get("source-region-id"), Tables: q["only"],
		Latest: q.Get("latest") == "true", SkipPolicies: q.Get("skip-policies") == "true", ReplicasLost: q.Get("replicas-lost") == "true",
		AcceptInexact: q.Get("accept-inexact") == "true", SkipResources: q.Get("skip-resources") == "true",
		Archive: q.Get("archive"), TargetTable: q.Get("target-table"), Move: q.Get("move"),
	}
	if q.Has("time") {
		r.Time, err = ParseTime(q.Get("time"))
	}
	return r, err
}

// ParseTime requires a time zone, since a guess could be hours off.
func ParseTime(text string) (time.Time, error) {
	t, err := time.Parse(time.RFC3339, text)
	if err != nil || t.UnixMilli() <= 0 {
		return t, storage.Validationf("invalid time %q: write it with a time zone, as in 2026-03-01T14:30:00Z", text)
	}
	return t, nil
}

// Query encodes the source.
func (src Source) Query() string {
	return url.Values{
		"source-region": {src.Dir.Region}, "source-region-id": {src.Dir.RegionID}, "table-id": {src.Dir.TableID},
		"items": {src.Dir.Name}, "settings": {src.Settings}, "time": {formatTime(src.Time)},
		"skip-policies": {strconv.FormatBool(src.SkipPolicies)}, "skip-ttl": {strconv.FormatBool(src.SkipTTL)}, "target-table": {src.Table},
	}.Encode()
}

// ParseSource decodes the result of Source.Query.
func ParseSource(q url.Values) (Source, error) {
	for _, name := range []string{"source-region", "source-region-id", "table-id", "items", "settings"} {
		if q.Get(name) == "" {
			return Source{}, storage.Validationf("the parameter %s is required", name)
		}
	}
	at, err := ParseTime(q.Get("time"))
	return Source{
		Dir:  archive.Dir{Region: q.Get("source-region"), RegionID: q.Get("source-region-id"), TableID: q.Get("table-id"), Name: q.Get("items")},
		Time: at.UnixMilli(), Settings: q.Get("settings"), Table: q.Get("target-table"), SkipPolicies: q.Get("skip-policies") == "true",
		SkipTTL: q.Get("skip-ttl") == "true",
	}, err
}
