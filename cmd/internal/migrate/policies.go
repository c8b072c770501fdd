package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/internal/project"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

const (
	accessDenied = "AccessDeniedException"
	skipAdvice   = "pass --skip-policies to go on without the protection of the source's resource policies and tags"
	// awsPolicyDelay is the wait for AWS to enforce a new policy, which it says takes a few seconds.
	awsPolicyDelay = 10 * time.Second
)

// errWriteDenied marks a write of items that the target has refused.
var errWriteDenied = errors.New("the target denies the writes")

func markDenied(err error) error {
	if isException(err, accessDenied) {
		return fmt.Errorf("%w: %w", errWriteDenied, err)
	}
	return err
}

// policy returns "" if the resource has none, or if the server has no policies at all, like DynamoDB Local.
func (c *Client) policy(ctx context.Context, arn string) (string, error) {
	var out struct{ Policy *string }
	err := c.do(ctx, "GetResourcePolicy", &dynamodb.GetResourcePolicyInput{ResourceArn: &arn}, &out)
	if e, ok := errors.AsType[*apiError](err); ok && e.status == http.StatusNotImplemented ||
		isException(err, "PolicyNotFoundException", "UnknownOperationException", "InvalidAction") {
		return "", nil
	}
	return aws.ToString(out.Policy), err
}

func (c *Client) policies(ctx context.Context, t *table) (p project.Policies, err error) {
	p.TableARN, p.StreamARN = t.TableArn, t.streamARN()
	if p.Table, err = c.policy(ctx, p.TableARN); err == nil && p.StreamARN != "" {
		p.Stream, err = c.policy(ctx, p.StreamARN)
	}
	if err != nil {
		return project.Policies{}, fmt.Errorf("cannot read the resource policies of %s: %w", t.TableName, err)
	}
	return p, nil
}

// protects reports whether a copy has anything to get besides the table's definition and tags.
func protects(p project.Policies) bool { return p.Table+p.Stream != "" || len(p.StreamTags) > 0 }

// trustsEveryone reports whether the server accepts made-up keys, as `roundtable dev` does. No policy protects
// a table there.
func (c *Client) trustsEveryone(ctx context.Context) bool {
	if c.isAWS() {
		return false
	}
	if known := c.open.Load(); known != nil {
		return *known
	}
	endpoint := c.endpoint
	endpoint.Credentials = aws.Credentials{AccessKeyID: placeholderKey, SecretAccessKey: placeholderKey}
	_, err := c.send(ctx, endpoint, awsjson.TargetPrefix+"ListTables", []byte(`{"Limit":1}`))
	if e, answered := errors.AsType[*apiError](err); err == nil || answered && e.status < http.StatusInternalServerError {
		c.open.Store(new(err == nil))
	}
	return err == nil
}

// requirePolicies handles an error that blocks a table's policies in c. blocker may be nil. It is only a warning if the
// policies would have no effect.
func (c *Client) requirePolicies(ctx context.Context, console Console, blocker error) error {
	if blocker == nil {
		return nil
	} else if ctx.Err() != nil {
		return context.Cause(ctx)
	} else if !c.trustsEveryone(ctx) {
		return fmt.Errorf("%w\ncorrect that, or %s", blocker, skipAdvice)
	}
	console.printf("warning: continuing without resource policies, which the target does not enforce: %v", blocker)
	return nil
}

// policiesFor rewrites policies for another table. It omits the stream's if that table has no stream.
func policiesFor(p project.Policies, t *table) (_ project.Policies, err error) {
	var indexes []string
	for _, x := range t.definition.LocalSecondaryIndexes {
		indexes = append(indexes, aws.ToString(x.IndexName))
	}
	for _, x := range slices.Concat(t.GlobalSecondaryIndexes, t.VectorIndexes) {
		indexes = append(indexes, x.IndexName)
	}
	to := project.Policies{TableARN: t.TableArn, StreamARN: t.streamARN()}
	if to.StreamARN != "" {
		to.StreamTags = p.StreamTags
	}
	if p.Table != "" {
		if to.Table, err = rewritePolicy(p.Table, p.TableARN, to.TableARN, indexes); err != nil {
			return to, fmt.Errorf("the table's resource policy does not fit the target: %w", err)
		}
	}
	if p.Stream != "" && to.StreamARN != "" {
		if to.Stream, err = rewritePolicy(p.Stream, p.StreamARN, to.StreamARN, nil); err != nil {
			return to, fmt.Errorf("the stream's resource policy does not fit the target: %w", err)
		}
	}
	return to, nil
}

// initialPolicySid marks the result of initialPolicy.
const initialPolicySid = "NoWritesUntilTheCopiedPolicyIsAttached"

// initialPolicy returns the policy with which to create a table that is to get p, or nil. That one cannot be rewritten
// before the table's ARN is known. With this one, a caller who may not attach policies creates no table, and one that
// is left behind stays empty. AWS might go on enforcing it for a while after it has been replaced.
func (c *Client) initialPolicy(ctx context.Context, p project.Policies) *string {
	if p.Table == "" || c.isAWS() || c.trustsEveryone(ctx) {
		return nil
	}
	return new(`{"Version":"2012-10-17","Statement":[{"Sid":"` + initialPolicySid + `","Effect":"Deny","Principal":"*",` +
		`"Action":["dynamodb:PutItem","dynamodb:UpdateItem","dynamodb:BatchWriteItem","dynamodb:PartiQLInsert"],"Resource":"*"}]}`)
}

// explainInitialPolicy adds advice to an error of CreateTable that initialPolicy has caused.
func explainInitialPolicy(err error) error {
	if isException(err, accessDenied) && strings.Contains(err.Error(), "PutResourcePolicy") {
		return fmt.Errorf("%w\ncorrect that, or %s", err, skipAdvice)
	}
	return err
}

// putPolicies attaches policies and the stream's tags to a table that was just created.
func (c *Client) putPolicies(ctx context.Context, p project.Policies, t *table) error {
	p, err := policiesFor(p, t)
	if err != nil || !protects(p) {
		return err
	}
	if len(p.StreamTags) > 0 {
		if err := c.do(ctx, "TagResource", &dynamodb.TagResourceInput{ResourceArn: &p.StreamARN, Tags: p.StreamTags}); err != nil {
			return fmt.Errorf("cannot tag %s: %w", p.StreamARN, err)
		}
	}
	// The table's comes last, because it may deny the deletion of the table after a failure.
	for _, in := range []dynamodb.PutResourcePolicyInput{{ResourceArn: &p.StreamARN, Policy: &p.Stream}, {ResourceArn: &p.TableARN, Policy: &p.Table}} {
		if *in.Policy == "" {
			continue
		}
		if err := c.do(ctx, "PutResourcePolicy", &in); err != nil {
			return fmt.Errorf("cannot attach the resource policy to %s: %w", *in.ResourceArn, err)
		}
	}
	if c.isAWS() && !loop.Sleep(ctx, awsPolicyDelay) {
		return context.Cause(ctx)
	}
	return nil
}

// discard deletes a table that this command has created, and adds the outcome to the cause.
func (c *Client) discard(ctx context.Context, t *table, cause error) (deleted bool, _ error) {
	var err error
	protect := func(on bool) error {
		return c.update(ctx, &dynamodb.UpdateTableInput{TableName: &t.TableName, DeletionProtectionEnabled: &on})
	}
	protected := aws.ToBool(t.definition.DeletionProtectionEnabled)
	if protected {
		err = protect(false)
	}
	if err == nil {
		if err = c.do(ctx, "DeleteTable", &dynamodb.DeleteTableInput{TableName: &t.TableName}); err != nil && protected {
			err = errors.Join(err, protect(true))
		}
	}
	if err != nil {
		return false, fmt.Errorf("%w\nthe new table %s could not be deleted again: %w", cause, t.TableName, err)
	}
	// Otherwise the next run would find the name taken.
	for b := (backoff{}); err == nil && b.wait(ctx, time.Minute); {
		_, err = c.describe(ctx, t.TableName)
	}
	return true, fmt.Errorf("%w\nthe new table %s was deleted again", cause, t.TableName)
}

// explainDenial is the error after a table with copied policies has refused the first items.
func explainDenial(err error) error {
	return fmt.Errorf("%w\nif the copied resource policy denies them, run the command as a user whom it allows to write, or %s", err, skipAdvice)
}

// policyDifference is a statement that only one of two tables has.
type policyDifference struct {
	statement
	of       string
	inSource bool
}

func (d policyDifference) String() string {
	if d.inSource {
		return fmt.Sprintf("the target's %s lacks the policy statement %+q", d.of, d.text)
	}
	return fmt.Sprintf("only the target's %s has the policy statement %+q", d.of, d.text)
}

// diffPolicies compares a table's policies with those that it would get from its source.
func diffPolicies(source, target project.Policies, t *table) (all []policyDifference, _ error) {
	want, err := policiesFor(source, t)
	if err != nil {
		return nil, err
	}
	for _, pair := range []struct{ of, want, have string }{{"table", want.Table, target.Table}, {"stream", want.Stream, target.Stream}} {
		wanted, errWanted := statementsOf(pair.want)
		present, errPresent := statementsOf(pair.have)
		if err := cmp.Or(errWanted, errPresent); err != nil {
			return nil, fmt.Errorf("cannot compare the %s's resource policy: %w", pair.of, err)
		}
		for _, s := range slices.Concat(wanted, present) {
			if inSource := slices.Contains(wanted, s); inSource != slices.Contains(present, s) {
				all = append(all, policyDifference{s, pair.of, inSource})
			}
		}
	}
	return all, nil
}

// checkDenies fails unless an existing table has every Deny of its source, and the tags that a Deny may depend on.
// It never changes that table.
func (c *Client) checkDenies(ctx context.Context, source project.Policies, t *table) error {
	if err := c.checkTags(ctx, source, t); err != nil || source.Table+source.Stream == "" {
		return err
	}
	target, err := c.policies(ctx, t)
	if err != nil {
		return err
	}
	all, err := diffPolicies(source, target, t)
	if i := slices.IndexFunc(all, func(d policyDifference) bool { return d.inSource && d.deny }); i >= 0 {
		return errors.New(all[i].String())
	}
	return err
}

// comparePolicies returns the differences of the target from its source, and those that a copy in the
// opposite direction would find.
func comparePolicies(ctx context.Context, from *Client, source *table, to *Client, target *table) (forth, back differences, _ error) {
	// Any refusal counts as a difference. It must not end a live copy.
	unanswered := func(err error) bool { return err != nil && !errors.As(err, new(*apiError)) }
	ofSource, err := from.policies(ctx, source)
	if unanswered(err) {
		return nil, nil, err
	}
	ofTarget, targetErr := to.policies(ctx, target)
	if unanswered(targetErr) {
		return nil, nil, targetErr
	}
	if err == nil && ofSource.Table+ofSource.Stream+ofTarget.Table+ofTarget.Stream == "" {
		return nil, nil, nil // whatever the target has, the source has nothing to lose
	}
	list := func(a, b project.Policies, t *table) (all differences) {
		found, diffErr := diffPolicies(a, b, t)
		if err := cmp.Or(err, targetErr, diffErr); err != nil {
			return differences{{Kind: kindPolicies, Detail: err.Error()}}
		}
		for _, d := range found {
			// The target is less protected if it lacks a Deny, or has an Allow that the source has revoked.
			all = append(all, difference{kindPolicies, d.String(), d.inSource != d.deny})
		}
		return all
	}
	if forth = list(ofSource, ofTarget, target); len(forth) > 0 && to.trustsEveryone(ctx) {
		forth = forth.accept([]string{kindPolicies})
	}
	return forth, list(ofTarget, ofSource, source), nil
}
