package regionrestore

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// define returns the table that a restore creates, if this region can store it.
func (s *Service) define(settings *archive.Manifest, src Source) (schema.Table, error) {
	account := policy.Account{ID: cmp.Or(s.env.Account, cluster.DefaultAccount), Aliases: s.env.AccountAliases}
	state := s.env.Node().Catalog().State()
	if member, _ := schema.SplitName(definition(settings).Table.Name); member != "" {
		account = policy.Account{ID: member, Member: true}
		if err := state.RequireUpgrade(command.VersionAccounts, "Restoring a table of a member account"); err != nil {
			return schema.Table{}, err
		}
	}
	t, err := newTable(settings, s.env.Region, account, src, s.env.Node().Now())
	if err != nil {
		return t, err
	}
	return t, checkPolicyVersion(state, account, &t)
}

// checkPolicyVersion refuses a resource policy that some node of the region could not parse.
func checkPolicyVersion(state *catalog.State, account policy.Account, t *schema.Table) error {
	for _, p := range t.Policies {
		d, err := policy.ParseResource([]byte(p.Text))
		if err != nil {
			continue
		}
		if version, reason := account.Resolve(d).RequiredVersion(); version > 0 {
			if err := state.RequireUpgrade(version, "Restoring a policy "+reason); err != nil {
				return err
			}
		}
	}
	return nil
}

// newTable returns a lost table's definition for the target region. Unlike DynamoDB's restores it
// keeps tags, deletion protection, the stream, the resource policies and, unless src skips it, TTL: applications
// expect the table as it was. All are part of the table from its creation, so it is never unprotected.
func newTable(settings *archive.Manifest, target string, account policy.Account, src Source, now time.Time) (schema.Table, error) {
	lost := definition(settings)
	t := lost.Table
	t.Name = src.tableName(settings)
	if t.Member() != lost.Table.Member() {
		return t, storage.Validationf("table %s cannot be restored into another account, as %q", lost.Table.Name, t.Name)
	}
	var c validate.Set
	if c.Name(tables.Text(new(t.ShortName())), "targetTable"); c.Err() != nil {
		return t, storage.Validationf("%v", c.Err())
	}
	if src.SkipTTL {
		t.Expires = ""
	}
	t.Streams, t.StreamTags, t.Policies = nil, nil, nil
	t.InheritedTags = schema.TagSets(nil).With("", t.InheritedTags[""])
	t.Indexes = slices.Clone(t.Indexes)
	for i := range t.Indexes {
		t.Indexes[i].Building = false // loading fills all indexes
	}
	t.VectorIndexes = slices.Clone(t.VectorIndexes)
	for i := range t.VectorIndexes {
		t.VectorIndexes[i].Building = false
	}
	texts := map[string]string{"": lost.Policy}
	if stream := lost.Table.OpenStream(); stream != nil {
		// A new label makes consumers notice that their checkpoints are void.
		t.StartStream(stream.View, now.UnixMilli())
		label := t.OpenStream().Label()
		texts[label] = lost.StreamPolicy
		t.StreamTags = t.StreamTags.With(label, lost.Table.StreamTags[stream.Label()])
		t.InheritedTags = t.InheritedTags.With(label, lost.Table.InheritedTags[stream.Label()])
	}
	for label, text := range texts {
		if text == "" || src.SkipPolicies {
			continue
		}
		moved, err := movePolicy(text, settings, account, target, &t)
		if err != nil {
			return t, storage.Validationf("a resource policy cannot be restored: %v. Restore the table with --skip-policies, and attach a new policy before clients connect", err)
		}
		if t.Policies == nil {
			t.Policies = map[string]schema.Policy{}
		}
		t.Policies[label] = schema.Policy{Text: moved, Millis: now.UnixMilli()}
	}
	return t, nil
}

// noteTTL says how to enable TTL if the lost table had it, and the restored one does not.
func (t *Table) noteTTL(settings *archive.Manifest, restored *schema.Table) {
	attribute := definition(settings).Table.Expires
	if attribute == "" || restored.Expires != "" {
		return
	}
	quoted, _ := json.Marshal(attribute) // a string always encodes
	t.Note = strings.TrimPrefix(t.Note+"; ", "; ") + fmt.Sprintf("TTL is left off, so that expired items stay. To enable it: "+
		`aws dynamodb update-time-to-live --table-name %s --time-to-live-specification '{"Enabled":true,"AttributeName":%s}'`,
		restored.ShortName(), strings.ReplaceAll(string(quoted), "'", `\u0027`))
}

// movePolicy adapts a resource policy of the lost table to t. It must apply as before under each ID of the account.
func movePolicy(text string, settings *archive.Manifest, account policy.Account, target string, t *schema.Table) (moved string, err error) {
	lost := definition(settings)
	for _, id := range append([]string{account.ID}, account.Aliases...) {
		if moved, err = policy.Move(text, placeOf(settings.Dir.Region, id, &lost.Table), placeOf(target, id, t)); err != nil {
			return "", err
		}
	}
	if account.Member || sourceAccount(settings) == account.ID {
		return moved, nil // a policy that was weak before must not hold up a recovery
	}
	d, err := policy.ParseResource([]byte(moved))
	if err != nil {
		return "", err
	}
	if account.Check(d) != nil {
		return "", fmt.Errorf("it was written for account %s, and would deny less in account %s, unless all nodes have %[1]s in --account-id-aliases",
			sourceAccount(settings), account.ID)
	}
	return moved, nil
}

func placeOf(region, account string, t *schema.Table) policy.Place {
	arn := arn.Table(region, account, t.Name)
	p := policy.Place{Region: region, Table: t.ShortName(), ARNs: []string{arn}}
	for _, index := range t.Indexes {
		p.ARNs = append(p.ARNs, fmt.Sprintf("%s/index/%s", arn, index.Name))
	}
	for _, index := range t.VectorIndexes {
		p.ARNs = append(p.ARNs, fmt.Sprintf("%s/index/%s", arn, index.Name))
	}
	if stream := t.OpenStream(); stream != nil {
		p.ARNs = append(p.ARNs, fmt.Sprintf("%s/stream/%s", arn, stream.Label()))
	}
	return p
}

func (src Source) tableName(settings *archive.Manifest) string {
	return targetName(definition(settings).Table.Name, src.Table)
}

// targetName returns the catalog's name for a lost table's copy. A target without an account stays in the lost table's.
func targetName(lost, target string) string {
	member, _ := schema.SplitName(lost)
	if member == "" || target == "" || strings.Contains(target, ":") {
		return cmp.Or(target, lost)
	}
	return schema.QualifiedName(member, target)
}
