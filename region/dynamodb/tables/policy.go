package tables

import (
	"context"
	"log/slog"
	"math"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const (
	// maxPolicy is how many bytes a resource policy may have.
	maxPolicy = limits.MaxPolicySize
	// noPolicy is the revision that a resource without a policy is expected to have.
	noPolicy = "NO_POLICY"
)

// policyChecker validates resource policies, and converts them to and from their stored form.
type policyChecker struct {
	region  string
	account policy.Account
	// member is the account's ID, or empty for the management account.
	member string
	// principals and requireUpgrade may be nil.
	principals     Principals
	requireUpgrade func(level command.ClusterVersion, feature string) error
	log            *slog.Logger
}

// normalizePolicy validates a new policy of a table or a stream, and returns the text to store.
func (pc *policyChecker) normalizePolicy(text string, ofStream bool) (string, error) {
	if len(text) > maxPolicy {
		return "", awsjson.Validationf(invalid+"Maximum policy size of %d bytes exceeded", maxPolicy)
	}
	err := policy.Validate(text, ofStream)
	if err == nil {
		text, err = policy.Normalize(text, maxPolicy)
	}
	if err != nil {
		return "", awsjson.Validationf(invalid+"Invalid policy document: %v", err)
	}
	return text, pc.checkEnforceable(text)
}

// checkEnforceable refuses a policy that is weaker than it reads, or that another node of the region could not enforce.
func (pc *policyChecker) checkEnforceable(text string) error {
	d, err := policy.ParseResource([]byte(text))
	if err != nil {
		return err
	}
	if err := pc.account.Check(d); err != nil {
		return awsjson.Validationf(invalid+"The policy is weaker than it reads: %v", err)
	}
	if version, reason := pc.account.Resolve(d).VersionToSave(); version > 0 && pc.requireUpgrade != nil {
		return pc.requireUpgrade(version, "A policy "+reason)
	}
	return nil
}

// governed is a table or stream to which a resource policy or tags can be attached.
type governed struct {
	arn   string
	table *catalog.Table
	// label is the stream's, empty for the table.
	label string
}

// governed resolves the resource ARN of a policy operation.
func (a *Control) governed(resource *string) (governed, error) {
	var c validate.Set
	if c.Present(resource != nil, "resourceArn"); resource == nil {
		return governed{}, c.Err()
	}
	g := governed{arn: *resource}
	if !arn.Is(g.arn) {
		return g, awsjson.Validationf(invalid+"ARNs must start with 'arn:': %s", g.arn)
	}
	parsed, ok := arn.Parse(g.arn)
	kind, rest, _ := strings.Cut(parsed.Resource, "/")
	name, part, inside := strings.Cut(rest, "/")
	what, label, _ := strings.Cut(part, "/")
	switch {
	case ok && !a.home.Owns(parsed):
		return g, awsjson.Validationf("This action is only supported by accounts that match the resource owner’s account.")
	case !ok || parsed.Service != "dynamodb" || kind != "table" || what == "backup":
		return g, awsjson.Validationf(invalid+"Provided Arn is not a DynamoDB resource arn: %s", g.arn)
	case inside && what != "stream":
		return g, awsjson.Validationf(invalid+"Invalid resource arn provided, only table or stream is accepted. Provided resource arn: %s", g.arn)
	case parsed.Partition != "aws", a.home.Region != "" && parsed.Region != a.home.Region:
		return g, awsjson.Validationf(invalid+"Invalid resource Arn: %s", g.arn)
	}
	var err error
	if g.table, err = a.lookupSettings(a.home.Qualify(name), tableNotFound(name)); err != nil || !inside {
		return g, err
	}
	g.label = label
	return g, g.has(g.table)
}

// has returns an error if the stream is neither one of the table's nor its implicit stream.
func (g *governed) has(t *catalog.Table) error {
	if shown, _ := t.VisibleStream(); shown != nil && shown.Label() == g.label {
		return nil
	}
	for i := range t.Streams {
		if t.Streams[i].Label() == g.label {
			return nil
		}
	}
	return storage.Errorf(storage.ResourceNotFound, "Requested resource not found: Stream: %s not found for Table: %s", g.label, t.Name)
}

func revision(p schema.Policy) *string { return aws.String(strconv.FormatInt(p.Millis, 10)) }

func policyNotFound(format string, args ...any) error {
	return awsjson.NewException("PolicyNotFoundException", "Resource-based policy not found for the provided ResourceArn: "+format, args...)
}

// expect rejects a change if the policy's revision is not the one that the caller expects.
func (g *governed) expect(t *catalog.Table, expected *string) error {
	p, ok := t.Policies[g.label]
	switch {
	case expected == nil, !ok && *expected == noPolicy, ok && *expected == *revision(p):
		return nil
	case !ok:
		return policyNotFound("Requested update for policy with revision id %s, but table %s has no associated policy.", *expected, t.Name)
	case *expected == noPolicy:
		return policyNotFound("Requested policy update expecting none to be present for table %s, but a policy exists with revision id %s.", t.Name, *revision(p))
	default:
		return policyNotFound("Requested update for policy with revision id %s, but the policy associated to target table %s has revision id %s.", *expected, t.Name, *revision(p))
	}
}

// change changes the policies of the table, if it is still there.
func (a *Control) change(ctx context.Context, g *governed, expected *string, change func(*catalog.Table)) error {
	_, err := a.tables.UpdateTable(ctx, g.table.Name, func(t *catalog.Table) error {
		if err := alive(t); err != nil {
			return err
		}
		if err := g.expect(t, expected); err != nil {
			return err
		}
		t.PrunePolicies(a.now().UnixMilli())
		policies := map[string]schema.Policy{}
		for label, p := range t.Policies {
			policies[label] = p
		}
		t.Policies = policies
		change(t)
		return nil
	})
	return err
}

func (a *Control) putResourcePolicy(ctx context.Context, in *dynamodb.PutResourcePolicyInput) (*dynamodb.PutResourcePolicyOutput, error) {
	var c validate.Set
	if c.Present(in.Policy != nil, "policy"); in.Policy == nil {
		return nil, c.Err()
	}
	g, err := a.governed(in.ResourceArn)
	if err != nil {
		return nil, err
	}
	text, err := a.policies.normalizePolicy(*in.Policy, g.label != "")
	if err != nil {
		return nil, err
	}
	if text, err = a.policies.bindPolicy(ctx, text); err != nil {
		return nil, err
	}
	var now schema.Policy
	err = a.change(ctx, &g, in.ExpectedRevisionId, func(t *catalog.Table) {
		before, ok := t.Policies[g.label]
		if now = (schema.Policy{Text: text, Millis: before.Millis}); !ok || !samePolicy(before.Text, text) {
			now.Millis = max(a.now().UnixMilli(), before.Millis+1)
		}
		t.Policies[g.label] = now
	})
	if err == nil {
		a.policies.lintPolicy(ctx, g.table.Name, g.label, *in.Policy)
	}
	return &dynamodb.PutResourcePolicyOutput{RevisionId: revision(now)}, err
}

// samePolicy reports whether two policies have the same normal form and bindings. A stored policy is not in that
// form if an earlier release stored it, or if the form is too large.
func samePolicy(a, b string) bool {
	normal := func(stored string) (string, error) {
		p, err := policy.DecodeBound(stored)
		if err == nil {
			p.Text, err = policy.Normalize(p.Text, math.MaxInt)
		}
		return p.Encode(), err
	}
	x, errX := normal(a)
	y, errY := normal(b)
	return errX == nil && errY == nil && x == y
}

func (a *Control) getResourcePolicy(ctx context.Context, in *dynamodb.GetResourcePolicyInput) (*dynamodb.GetResourcePolicyOutput, error) {
	g, err := a.governed(in.ResourceArn)
	if err != nil {
		return nil, err
	}
	p, ok := g.table.Policies[g.label]
	if !ok {
		return nil, policyNotFound("%s", g.arn)
	}
	text, err := a.policies.showPolicy(ctx, p.Text)
	if err != nil {
		return nil, err
	}
	return &dynamodb.GetResourcePolicyOutput{Policy: &text, RevisionId: revision(p)}, nil
}

func (a *Control) deleteResourcePolicy(ctx context.Context, in *dynamodb.DeleteResourcePolicyInput) (*dynamodb.DeleteResourcePolicyOutput, error) {
	g, err := a.governed(in.ResourceArn)
	if err != nil {
		return nil, err
	}
	out := new(dynamodb.DeleteResourcePolicyOutput)
	err = a.change(ctx, &g, in.ExpectedRevisionId, func(t *catalog.Table) {
		out.RevisionId = nil
		if p, ok := t.Policies[g.label]; ok {
			out.RevisionId = revision(p)
			delete(t.Policies, g.label)
			t.PolicyDeletions.Record(g.label, a.now().UnixMilli())
		} else if millis := t.PolicyDeletions.Millis(g.label); millis != 0 {
			out.RevisionId = revision(schema.Policy{Millis: millis})
		}
	})
	return out, err
}
