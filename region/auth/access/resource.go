package access

import (
	"fmt"
	"strings"
	"sync"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage"
)

// Tables looks up the table records that hold resource policies.
type Tables interface {
	Lookup(name string) (*catalog.Table, error)
	// ServingItems returns a table in a long update without a round trip, or nil for any other.
	ServingItems(name, region string) *catalog.Table
}

// seesTablesOf reports whether g can look up the tables of a region. Empty means this one.
func (g *Guard) seesTablesOf(region string) bool {
	return g.Tables != nil && (region == "" || region == g.Region)
}

// table returns a table for its policies and tags. During a backfill they are as fresh as those of an ACTIVE table.
func (g *Guard) table(name string) (*catalog.Table, error) {
	if t := g.Tables.ServingItems(name, g.Region); t != nil {
		return t, nil
	}
	return g.Tables.Lookup(name)
}

// tableOf is table, unless the need brings its own record.
func (g *Guard) tableOf(n *Need, name string) (*catalog.Table, error) {
	if n.Table != nil {
		return n.Table, nil
	}
	return g.table(name)
}

// parsed caches resource policies by resource and revision.
type parsed struct {
	mu       sync.Mutex
	policies map[string]parsedPolicy
}

// parsedPolicy keeps the text, because a policy that is deleted and put again may repeat a revision.
type parsedPolicy struct {
	text     string
	document *policy.Document
}

// maxParsed bounds the size of the cache. When it is full, all policies are parsed again.
const maxParsed = 4096

// decideByResource evaluates the resource policies that apply to a need.
func (g *Guard) decideByResource(n *Need, request *policy.Request) (policy.Decision, error) {
	if n.service() != awsjson.DynamoDB.Name {
		return policy.Unmentioned, nil
	}
	if n.Policy != "" {
		former, err := g.parsed.read(g.account(n.member), request.Resource, n.Policy)
		if err != nil {
			return policy.Denied, err
		}
		if decision, err := policy.Decide([]*policy.Document{former}, request); decision == policy.Denied {
			return decision, err
		}
	}
	current, err := g.policiesOf(n)
	if err != nil {
		return policy.Denied, err
	}
	decision, err := policy.Decide(current, request)
	if decision == policy.Allowed && outlivesTable(n.Resource) {
		return policy.Unmentioned, err
	}
	return decision, err
}

// outlivesTable reports whether a resource is a backup, an export or an import. A table's policy
// must not grant access to those, because they may belong to an earlier table of the same name.
func outlivesTable(resource string) bool {
	_, part, _ := strings.Cut(strings.TrimPrefix(resource, "table/"), "/")
	kind, _, _ := strings.Cut(part, "/")
	return kind == "backup" || kind == "export" || kind == "import"
}

// policiesOf returns the policies of a resource: those of its table, or of a stream. A resource that does not exist
// has none.
func (g *Guard) policiesOf(n *Need) ([]*policy.Document, error) {
	if n.Proposed != nil {
		return []*policy.Document{g.account(n.member).Resolve(n.Proposed)}, nil
	}
	name, ok := strings.CutPrefix(n.Resource, "table/")
	if !ok || !g.seesTablesOf(n.Region) {
		return nil, nil
	}
	name, part, _ := strings.Cut(name, "/")
	label, isStream := strings.CutPrefix(part, "stream/")
	if !isStream {
		label = "" // an index has its table's
	}
	tables := make([]*catalog.Table, 0, 1)
	if t, err := g.tableOf(n, name); err == nil {
		tables = append(tables, t)
	} else if storage.KindOf(err) != storage.ResourceNotFound {
		return nil, err
	}
	// Deleted tables are read second, so that a concurrent deletion cannot hide a table from both.
	if isStream && g.PastTables != nil {
		for _, t := range g.PastTables() {
			if t.Name == name {
				tables = append(tables, t)
			}
		}
	}
	var documents []*policy.Document
	for _, t := range tables {
		if p, ok := t.Policies[label]; ok {
			d, err := g.parsed.read(g.account(n.member), fmt.Sprintf("%s/%s/%d", t.ID, label, p.Millis), p.Text)
			if err != nil {
				return nil, err
			}
			documents = append(documents, d)
		}
	}
	return documents, nil
}

// read parses a policy, unless it is cached under name.
func (c *parsed) read(account policy.Account, name, text string) (*policy.Document, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if d, ok := c.policies[name]; ok && d.text == text {
		return d.document, nil
	}
	d, err := policy.ParseResource([]byte(text))
	if err != nil {
		return nil, fmt.Errorf("access: the policy %s: %w", name, err)
	}
	if c.policies == nil || len(c.policies) >= maxParsed {
		c.policies = map[string]parsedPolicy{}
	}
	d = account.Resolve(d)
	c.policies[name] = parsedPolicy{text, d}
	return d, nil
}
