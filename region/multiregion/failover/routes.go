package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	// defaultWait and maxWait are those of the parameter timeout. A longer wait takes several requests.
	defaultWait = 30 * time.Second
	maxWait     = time.Minute
)

func (s *Service) routes() []opsguard.Route {
	declare := func(pattern, action string, serve opsguard.Func) opsguard.Route {
		resource := func(r *http.Request) string {
			table := cmp.Or(r.PathValue("table"), r.URL.Query().Get("table"))
			if table == "" && action != "ReadWatermarks" {
				return s.env.ClusterResource(r)
			}
			return arn.Table(s.env.Region, s.env.Account, table)
		}
		return opsguard.Route{Pattern: pattern, Class: opsguard.Operator, Action: action, Resource: resource,
			Handler: opsguard.JSON(maxWait+defaultWait, http.StatusBadRequest, func(ctx context.Context, r *http.Request) (any, error) {
				result, err := serve(ctx, r)
				if _, pending := errors.AsType[pendingError](err); pending {
					err = opsguard.WithStatus(http.StatusGatewayTimeout, err)
				}
				return result, err
			})}
	}
	return []opsguard.Route{
		declare("GET /watermarks", "ReadWatermarks", func(ctx context.Context, r *http.Request) (any, error) {
			return s.Watermarks(ctx, r.URL.Query().Get("table"))
		}),
		declare("POST /replication/{table}/wait", "ReadWatermarks", s.serveWait),
		declare("POST /regions/{region}/evacuate", "EvacuateRegion", scoped(s, s.evacuate, "force")),
		declare("GET /regions/{region}/evacuation", "EvacuateRegion", scoped(s, s.verifyEvacuation)),
		declare("POST /regions/{region}/resume", "ResumeRegion", scoped(s, s.resume, "force")),
		declare("POST /regions/{region}/takeover", "TakeOverRegion", s.clients.serveTakeover),
	}
}

// params reads a query string. A misspelled or empty parameter is an error, since ignoring it would
// widen an evacuation or weaken a health check.
type params struct {
	url.Values
	err error
}

func parseParams(r *http.Request, known ...string) *params {
	values, err := url.ParseQuery(r.URL.RawQuery)
	p := &params{Values: values}
	if err != nil {
		p.err = storage.Validationf("invalid query: %w", err)
	}
	for name, given := range values {
		if !slices.Contains(known, name) {
			p.err = storage.Validationf("unknown parameter %q: use %s", name, strings.Join(known, ", "))
		} else if len(given) > 1 || given[0] == "" {
			p.err = storage.Validationf("parameter %s needs exactly one value", name)
		}
	}
	return p
}

func (p *params) list(name string) []string {
	if !p.Has(name) {
		return nil
	}
	return strings.Split(p.Get(name), ",")
}

func (p *params) flag(name string) bool {
	if p.Has(name) && p.Get(name) != "true" && p.Get(name) != "false" {
		p.err = storage.Validationf("%s must be true or false", name)
	}
	return p.Get(name) == "true"
}

func (p *params) duration(name string, absent time.Duration) time.Duration {
	if !p.Has(name) {
		return absent
	}
	d, err := time.ParseDuration(p.Get(name))
	if err != nil || d < 0 {
		p.err = storage.Validationf("%s must be a duration such as 30s", name)
	}
	return d
}

func (p *params) deadline() time.Time {
	timeout := p.duration("timeout", defaultWait)
	if timeout > maxWait {
		p.err = storage.Validationf("timeout must be at most %v: repeat the request to wait longer", maxWait)
	}
	return time.Now().Add(timeout)
}

func (s *Service) serveWait(ctx context.Context, r *http.Request) (any, error) {
	p := parseParams(r, "from", "to", "timeout", "elapsed")
	before, deadline := time.Now().Add(-p.duration("elapsed", 0)), p.deadline()
	if p.err != nil {
		return nil, p.err
	}
	return s.wait(ctx, r.PathValue("table"), p.list("from"), p.list("to"), before, deadline)
}

// scoped serves a request about an evacuation. extra names the parameters that only this route has.
func scoped[T any](s *Service, serve func(context.Context, scope) (T, error), extra ...string) opsguard.Func {
	return func(ctx context.Context, r *http.Request) (any, error) {
		p := parseParams(r, append([]string{"table", "to", "timeout"}, extra...)...)
		sc := scope{to: p.list("to"), deadline: p.deadline(), force: p.flag("force")}
		if p.err != nil {
			return nil, p.err
		}
		if region := r.PathValue("region"); region != s.env.Region {
			return nil, storage.Validationf("this node is in region %s: use the endpoint of a node in %s", s.env.Region, region)
		}
		if p.Has("table") {
			t, err := s.table(ctx, p.Get("table"))
			if err != nil {
				return nil, err
			}
			sc.tableID = t.ID
		} else if err := s.node.Catalog().Refresh(ctx); err != nil {
			return nil, err
		}
		return serve(ctx, sc)
	}
}

// TrafficReady returns why a health check should send clients to another region, or nil. It reads
// only memory. The caller is not authenticated, so the error names no table.
func (s *Service) TrafficReady(r *http.Request) error {
	p := parseParams(r, "table", "max-staleness", "from", "strong")
	limit, from := p.duration("max-staleness", 0), p.list("from")
	if p.err != nil {
		return p.err
	}
	if len(from) > 0 && (!p.Has("max-staleness") || len(selected(append([]string{s.env.Region}, s.env.LinkedRegions()...), from)) < len(from)) {
		return storage.Validationf("from must name linked regions, and needs max-staleness")
	}
	var tableID string
	if p.Has("table") {
		t := s.state().Tables[p.Get("table")]
		if t == nil || t.Status == catalog.Creating || t.Status == catalog.Deleting {
			return errors.New("the table is not available in this region")
		}
		tableID = t.ID
	}
	if s.state().Evacuation(s.env.Region, tableID) != nil {
		return fmt.Errorf("region %s is evacuated", s.env.Region)
	}
	if !p.Has("max-staleness") {
		return nil
	}
	for id, t := range s.sourceIDs() {
		if tableID != "" && tableID != t.ID || len(from) > 0 && !slices.Contains(from, id.region) {
			continue
		}
		switch w := s.watermark(id, t); {
		case w.Refilling != "":
			return fmt.Errorf("a replica in %s has lost data or fallen far behind, and is being backfilled again", w.Refilling)
		case w.State == Backfilling: // a new replica has no clients yet, so it neither serves nor makes stale data
		case w.Staleness > limit:
			return fmt.Errorf("writes from %s of the last %v may be missing", id.region, w.Staleness.Round(time.Millisecond))
		case w.CompleteThrough.IsZero() || w.Stored:
			return fmt.Errorf("the staleness of writes from %s is unknown", id.region)
		}
	}
	return nil
}
