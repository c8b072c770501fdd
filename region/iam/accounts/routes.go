package accounts

import (
	"context"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/dynamodb/quota"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/storage"
)

const routeTimeout = 45 * time.Second

// isGrant matches the name of a resource, or the start of names followed by *.
var isGrant = regexp.MustCompile(`^([!-)+-~]+\*?|\*)$`).MatchString

// Description is what operators see of a member account.
type Description struct {
	ID      string    `json:"id"`
	Name    string    `json:"name"`
	Email   string    `json:"email,omitempty"`
	Created time.Time `json:"created"`
	Closed  bool      `json:"closed,omitempty"`
	// Quotas lacks those that are unlimited.
	Quotas map[identity.Quota]int64       `json:"quotas"`
	Grants map[identity.Resource][]string `json:"grants,omitempty"`
	// Used is that of the quotas that are no rates, in the region that responds. Only a listing has it.
	Used quota.Use `json:"used,omitempty"`
	// Only the response to the creation has the rest: its region, and the key of the first user.
	Region          string `json:"region,omitempty"`
	AccessKeyID     string `json:"accessKeyId,omitempty"`
	SecretAccessKey string `json:"secretAccessKey,omitempty"`
}

func describe(a *identity.Account) Description {
	return Description{ID: a.ID, Name: a.Name, Email: a.Email, Created: a.Created.UTC(), Closed: a.Closed, Quotas: a.Quotas, Grants: a.Grants}
}

func (m *manager) routes() []opsguard.Route {
	route := func(pattern, action string, serve opsguard.Func) opsguard.Route {
		return opsguard.Route{
			Pattern: pattern, Class: opsguard.Operator, Action: action, Resource: m.env.ClusterResource,
			Handler: opsguard.JSON(routeTimeout, http.StatusBadRequest, serve),
		}
	}
	return []opsguard.Route{
		route("GET /accounts", "ListAccounts", m.serveList),
		route("POST /accounts", "CreateAccount", m.serveCreate),
		route("POST /accounts/{account}/quotas", "UpdateAccount", m.onAccount(m.setQuotas)),
		route("POST /accounts/{account}/grant", "UpdateAccount", m.onAccount(m.setGrant(true))),
		route("POST /accounts/{account}/revoke", "UpdateAccount", m.onAccount(m.setGrant(false))),
		route("POST /accounts/{account}/close", "CloseAccount", m.onAccount(func(ctx context.Context, id string, _ *http.Request) error { return m.close(ctx, id) })),
		route("POST /accounts/{account}/reopen", "CreateAccount", m.onAccount(func(ctx context.Context, id string, _ *http.Request) error { return m.reopen(ctx, id) })),
	}
}

func (m *manager) serveList(ctx context.Context, _ *http.Request) (any, error) {
	d, err := m.read(ctx)
	if err != nil {
		return nil, err
	}
	all, use := []Description{}, service.Use[*quota.Service](m.env).Use()
	for _, a := range d.Members() {
		shown := describe(a)
		shown.Used = use[a.ID]
		all = append(all, shown)
	}
	return all, nil
}

func (m *manager) serveCreate(ctx context.Context, r *http.Request) (any, error) {
	a, key, err := m.create(ctx, newAccount{name: r.URL.Query().Get("name"), email: r.URL.Query().Get("email"), role: defaultRole, withUser: true})
	if err != nil {
		return nil, err
	}
	created := describe(a)
	created.Region, created.AccessKeyID, created.SecretAccessKey = m.env.Region, key.Get(identity.AccessKeyID), key.Get(identity.Secret)
	return created, nil
}

// onAccount returns the handler of a change to the account that the path names. It responds with the result.
func (m *manager) onAccount(change func(ctx context.Context, id string, r *http.Request) error) opsguard.Func {
	return func(ctx context.Context, r *http.Request) (any, error) {
		d, err := m.read(ctx)
		if err != nil {
			return nil, err
		}
		a, err := Find(d.Members(), r.PathValue("account"))
		if err != nil {
			return nil, err
		}
		if err := change(ctx, a.ID, r); err != nil {
			return nil, err
		}
		if d, err = m.read(ctx); err != nil {
			return nil, err
		}
		return describe(d.Member(a.ID)), nil
	}
}

// Find returns the account with an ID, or else the only open one with that name.
func Find(all []*identity.Account, idOrName string) (*identity.Account, error) {
	var named []*identity.Account
	for _, a := range all {
		if a.ID == idOrName {
			return a, nil
		} else if a.Name == idOrName && !a.Closed {
			named = append(named, a)
		}
	}
	switch len(named) {
	case 0:
		return nil, storage.Validationf("no member account has the ID %.64q, and no open one that name; see roundtable account list", idOrName)
	case 1:
		return named[0], nil
	}
	return nil, storage.Validationf("%d accounts have the name %q, so use an ID; see roundtable account list", len(named), idOrName)
}

// setQuotas takes a parameter for each quota that changes. -1 removes a limit.
func (m *manager) setQuotas(ctx context.Context, id string, r *http.Request) error {
	limits := map[identity.Quota]int64{}
	for name, values := range r.URL.Query() {
		limit, err := strconv.ParseInt(values[0], 10, 64)
		if _, known := identity.DefaultQuotas[identity.Quota(name)]; !known || err != nil || limit < -1 {
			return storage.Validationf("%.64q is not a quota with a whole number, or with -1 for no limit", name+"="+values[0])
		}
		limits[identity.Quota(name)] = limit
	}
	return m.editAndAnnounce(ctx, id, func(d *identity.Draft) {
		for q, limit := range limits {
			d.SetQuota(q, limit)
		}
	})
}

func (m *manager) setGrant(granted bool) func(context.Context, string, *http.Request) error {
	return func(ctx context.Context, id string, r *http.Request) error {
		kind, name := identity.Resource(r.URL.Query().Get("kind")), r.URL.Query().Get("name")
		switch {
		case !slices.Contains(identity.Resources, kind):
			return storage.Validationf("%.64q is not one of %v", kind, identity.Resources)
		case !isGrant(name) || len(name) > 1024:
			return storage.Validationf("%.64q is not a name, or the start of names followed by *", name)
		case !granted && !slices.Contains(m.env.Accounts.Member(id).Grants[kind], name):
			return storage.Validationf("account %s has no grant of %s %q", id, kind, name)
		}
		return m.editAndAnnounce(ctx, id, func(d *identity.Draft) { d.SetGrant(kind, name, granted) })
	}
}

func (m *manager) editAndAnnounce(ctx context.Context, id string, change func(*identity.Draft)) error {
	_, err := m.edit(ctx, id, change)
	if err == nil {
		m.store.Announce(ctx)
	}
	return err
}
