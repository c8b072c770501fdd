package plans

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/storage"
)

const routeTimeout = 30 * time.Second

// Description is what operators see of a plan.
type Description struct {
	Plan
	// Tables is the number of tables that it selects now.
	Tables int `json:"tables"`
}

// Query encodes a plan for the route that puts it, except for its name. Accounts may have names.
func (p *Plan) Query() url.Values {
	q := url.Values{
		"account": p.Accounts, "recovery-days": {strconv.Itoa(p.RecoveryDays)},
		"interval-seconds": {strconv.FormatInt(p.IntervalSeconds, 10)}, "retention-seconds": {strconv.FormatInt(p.RetentionSeconds, 10)},
	}
	for name, value := range p.Tags {
		q.Add("tag", name+"="+value)
	}
	return q
}

// ParseTags reads tags of the form KEY=VALUE.
func ParseTags(pairs []string) (map[string]string, error) {
	tags := map[string]string{}
	for _, pair := range pairs {
		name, value, ok := strings.Cut(pair, "=")
		if _, repeated := tags[name]; !ok || repeated {
			return nil, storage.Validationf("the tag %.64q must be KEY=VALUE, with a key that no other tag has", pair)
		}
		tags[name] = value
	}
	return tags, nil
}

// Routes returns the operator routes. Arguments are in the query, where the audit log records them.
func (s *Service) Routes() []opsguard.Route {
	route := func(pattern, action string, serve opsguard.Func) opsguard.Route {
		return opsguard.Route{
			Pattern: pattern, Class: opsguard.Operator, Action: action, Resource: s.env.ClusterResource, Sets: []string{"account", "tag"},
			Handler: opsguard.JSON(routeTimeout, http.StatusBadRequest, func(ctx context.Context, r *http.Request) (any, error) {
				if err := s.env.Node().Catalog().Refresh(ctx); err != nil {
					return nil, err
				}
				return serve(ctx, r)
			}),
		}
	}
	return []opsguard.Route{
		route("GET /backup-plans", "ListBackupPlans", s.serveList),
		route("POST /backup-plans/{plan}", "PutBackupPlan", s.servePut),
		route("POST /backup-plans/{plan}/delete", "DeleteBackupPlan", s.serveDelete),
	}
}

func (s *Service) describe(p Plan) Description {
	d := Description{Plan: p}
	for _, t := range s.env.Node().Catalog().State().Tables {
		if p.selects(t, s.env.Region) {
			d.Tables++
		}
	}
	return d
}

func (s *Service) serveList(ctx context.Context, _ *http.Request) (any, error) {
	all, err := s.list(ctx)
	described := []Description{}
	for _, p := range all {
		described = append(described, s.describe(p))
	}
	return described, err
}

func (s *Service) servePut(ctx context.Context, r *http.Request) (any, error) {
	p, err := s.parse(r.PathValue("plan"), r.URL.Query())
	if err != nil {
		return nil, err
	}
	p.PutMillis = s.clock().UnixMilli()
	return s.describe(p), s.update(ctx, func(all []Plan) ([]Plan, error) { return append(slices.DeleteFunc(all, named(p.Name)), p), nil })
}

func (s *Service) parse(name string, q url.Values) (p Plan, err error) {
	number := func(parameter string) int64 {
		n, _ := strconv.ParseInt(q.Get(parameter), 10, 32) // validate refuses the results of an error
		return n
	}
	p = Plan{Name: name, IntervalSeconds: number("interval-seconds"), RetentionSeconds: number("retention-seconds"), RecoveryDays: int(number("recovery-days"))}
	if p.Tags, err = ParseTags(q["tag"]); err != nil {
		return p, err
	}
	for _, text := range q["account"] {
		id, err := s.findAccount(text)
		if err != nil {
			return p, err
		}
		p.Accounts = append(p.Accounts, id)
	}
	slices.Sort(p.Accounts)
	p.Accounts = slices.Compact(p.Accounts)
	return p, p.validate()
}

// findAccount returns the entry of Plan.Accounts for an ID, or for the name of an open account.
func (s *Service) findAccount(text string) (string, error) {
	if text == Management || text == AllAccounts {
		return text, nil
	}
	if member, exists := s.env.Accounts.Owner(text); exists {
		return cmp.Or(member, Management), nil
	}
	found := slices.DeleteFunc(slices.Clone(s.env.Accounts.Members()), func(a *identity.Account) bool { return a.Name != text || a.Closed })
	if len(found) == 1 {
		return found[0].ID, nil
	}
	return "", storage.Validationf("%.64q is not the ID of an account, the name of exactly one, %s or %s; see roundtable account list", text, Management, AllAccounts)
}

func (s *Service) serveDelete(ctx context.Context, r *http.Request) (any, error) {
	var deleted Description
	err := s.update(ctx, func(all []Plan) ([]Plan, error) {
		i := slices.IndexFunc(all, named(r.PathValue("plan")))
		if i < 0 || all[i].Deleted {
			return nil, storage.Validationf("no backup plan has the name %.64q; see roundtable backup plan list", r.PathValue("plan"))
		}
		all[i].Deleted = true
		deleted.Plan = all[i]
		return all, nil
	})
	return deleted, err
}
