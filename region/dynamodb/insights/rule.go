package insights

import (
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const (
	// maxRules is CloudWatch's quota of rules per region. It also bounds the number of sketches.
	// The management account has that many, and the member accounts together as many again.
	maxRules = 100
	// maxMemberRules keeps one member account from using up the rules of all.
	maxMemberRules    = 20
	maxRuleNameLength = 128
)

// kind is what a sketch counts, by the code that DynamoDB uses in the names of rules.
type kind string

const (
	accessedPartitionKeys  kind = "PKC"
	accessedItems          kind = "SKC"
	throttledPartitionKeys kind = "PKT"
	throttledItems         kind = "SKT"
)

func (k kind) throttled() bool  { return k == throttledPartitionKeys || k == throttledItems }
func (k kind) hasSortKey() bool { return k == accessedItems || k == throttledItems }

// subject is a table, or one of its global secondary indexes.
type subject struct {
	table *catalog.Table
	index *schema.Index
}

// subjectsOf lists a table and its global secondary indexes.
func subjectsOf(t *catalog.Table) []subject {
	subjects := []subject{{table: t}}
	for i := range t.Indexes {
		if !t.Indexes[i].Local {
			subjects = append(subjects, subject{t, &t.Indexes[i]})
		}
	}
	return subjects
}

// findSubject returns the table itself for an empty index name.
func findSubject(t *catalog.Table, index string) (subject, bool) {
	if index == "" {
		return subject{table: t}, true
	}
	x := t.Index(index)
	return subject{t, x}, x != nil && !x.Local
}

func (s subject) indexID() uint16 {
	if s.index == nil {
		return 0
	}
	return s.index.ID
}

func (s subject) indexName() string {
	if s.index == nil {
		return ""
	}
	return s.index.Name
}

// keySchema returns the attributes that the keys of a kind consist of.
func (s subject) keySchema(k kind) (partition, sort []schema.KeyAttribute) {
	if s.index != nil {
		partition, sort = s.index.Partition, s.index.Sort
	} else {
		partition = []schema.KeyAttribute{s.table.Partition}
		if s.table.Sort != nil {
			sort = []schema.KeyAttribute{*s.table.Sort}
		}
	}
	if !k.hasSortKey() {
		sort = nil
	}
	return partition, sort
}

func (s subject) kinds(throttledOnly bool) []kind {
	_, sort := s.keySchema(accessedItems)
	all := []kind{accessedPartitionKeys, accessedItems, throttledPartitionKeys, throttledItems}
	return slices.DeleteFunc(all, func(k kind) bool {
		return k.hasSortKey() && len(sort) == 0 || throttledOnly && !k.throttled()
	})
}

// setting returns the zero value if Contributor Insights was never enabled.
func (s subject) setting() catalog.Insights {
	for _, setting := range s.table.Insights {
		if setting.Index == s.indexID() {
			return setting
		}
	}
	return catalog.Insights{}
}

// rules lists the rules that are enabled.
func (s subject) rules() (rules []rule) {
	setting := s.setting()
	if !setting.Enabled || s.table.Status == catalog.Deleting {
		return nil
	}
	for _, k := range s.kinds(setting.ThrottledOnly) {
		rules = append(rules, rule{s, k, setting.EnabledMillis})
	}
	return rules
}

func (s subject) sampleRules() (rules []rule) {
	for _, k := range s.kinds(false) {
		rules = append(rules, rule{subject: s, kind: k})
	}
	return rules
}

// rule is one list of keys. That of a sample has no enabledMillis.
type rule struct {
	subject
	kind          kind
	enabledMillis int64
}

// allRules lists the region's rules, in no order.
func allRules(state *catalog.State) (rules []rule) {
	for _, t := range state.Tables {
		if len(t.Insights) == 0 {
			continue
		}
		for _, s := range subjectsOf(t) {
			rules = append(rules, s.rules()...)
		}
	}
	return rules
}

// rulesOf lists the rules of an account, in no order.
func rulesOf(state *catalog.State, member string) []rule {
	return slices.DeleteFunc(allRules(state), func(r rule) bool { return r.table.Member() != member })
}

// exceedsQuota reports whether an account cannot have some more rules.
func exceedsQuota(state *catalog.State, member string, more int) bool {
	own := len(rulesOf(state, member))
	if member == "" {
		return own+more > maxRules
	}
	return own+more > maxMemberRules || len(allRules(state))-len(rulesOf(state, ""))+more > maxRules
}

// describeQuota names the limit that a table's rules count towards.
func describeQuota(table string) string {
	if member, _ := schema.SplitName(table); member != "" {
		return fmt.Sprintf("limit of %d Contributor Insights rules for a member account, or of %d for all of them,", maxMemberRules, maxRules)
	}
	return fmt.Sprintf("limit of %d Contributor Insights rules", maxRules)
}

// name is unique in its account even if it has to be shortened, because no two subjects share an enabledMillis.
func (r rule) name() string {
	name := fmt.Sprintf("DynamoDBContributorInsights-%s-%s", r.kind, r.table.ShortName())
	if r.index != nil {
		name += "-" + r.index.Name
	}
	suffix := fmt.Sprintf("-%d", r.enabledMillis)
	return name[:min(len(name), maxRuleNameLength-len(suffix))] + suffix
}

// ruleID identifies a rule between nodes.
type ruleID struct {
	Table         string `json:"table"`
	Index         uint16 `json:"index,omitempty"`
	Kind          kind   `json:"kind"`
	EnabledMillis int64  `json:"enabledMillis,omitempty"`
}

func (r rule) id() ruleID { return ruleID{r.table.ID, r.indexID(), r.kind, r.enabledMillis} }
