package migrate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/roundtabledb/roundtable/cmd/internal/project"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// sourcePolicies returns the policies that the target must have before it gets items.
func (c Copy) sourcePolicies(ctx context.Context, source *table) (project.Policies, error) {
	if c.SkipPolicies {
		return project.Policies{}, nil
	}
	p, err := c.Source.policiesWithTags(ctx, c.Console, source)
	return p, c.Target.requirePolicies(ctx, c.Console, err)
}

// protectTarget attaches the policies to a new target, and deletes it if that fails. Any other must have
// their Denies until the scan is over. From then on, the cutover compares them.
func (c Copy) protectTarget(ctx context.Context, state *checkpoint, policies project.Policies, target *table, ttl string) error {
	if state.Creates && state.TargetID == "" && mayDenySetting(policies, "UpdateTimeToLive") {
		if err := c.applySettings(ctx, nil, ttl); err != nil {
			return err
		}
	}
	if !state.created {
		var err error
		if state.Creates && state.TargetID == "" {
			err = c.completePolicies(ctx, policies, target)
		}
		if err == nil {
			err = c.Target.checkDenies(ctx, policies, target)
		}
		return c.Target.requirePolicies(ctx, c.Console, err)
	}
	err := c.Target.requirePolicies(ctx, c.Console, c.Target.putPolicies(ctx, policies, target))
	if err != nil && ctx.Err() == nil {
		return c.discardTarget(ctx, state, target, err)
	}
	if policies.Table != "" {
		state.protected = target
	}
	return err
}

// mayDenySetting reports whether a setting must precede the table's policy. A Deny that also covers the writes of
// items does not count: either it is for somebody else, or the copy fails anyway.
func mayDenySetting(p project.Policies, action string) bool {
	return policy.DeniesWithout(p.Table, "dynamodb:"+action, "dynamodb:BatchWriteItem")
}

// completePolicies continues a run that was interrupted while it created the target. That table is empty, but
// may be somebody else's, so it keeps the policies and tags that it has.
func (c Copy) completePolicies(ctx context.Context, policies project.Policies, target *table) error {
	if !protects(policies) {
		return nil
	}
	present, err := c.Target.policies(ctx, target)
	if err != nil {
		return err
	}
	if present.Table != "" && !strings.Contains(present.Table, initialPolicySid) {
		policies.Table = ""
	}
	if present.Stream != "" {
		policies.Stream = ""
	}
	if arn := target.streamARN(); arn != "" && len(policies.StreamTags) > 0 {
		if tags, err := c.Target.tags(ctx, &arn); err != nil {
			return err
		} else if len(tags) > 0 {
			policies.StreamTags = nil
		}
	}
	return c.Target.putPolicies(ctx, policies, target)
}

func (c Copy) discardTarget(ctx context.Context, state *checkpoint, target *table, cause error) error {
	deleted, err := c.Target.discard(ctx, target, cause)
	if deleted {
		return errors.Join(err, os.Remove(state.path))
	}
	return err
}

// recheckPolicies fails if the source has got a Deny during the scan.
func (c Copy) recheckPolicies(ctx context.Context, source, target *table) error {
	if c.SkipPolicies || c.Follow {
		return nil
	}
	policies, err := c.Source.policies(ctx, source)
	if err == nil {
		err = c.Target.checkDenies(ctx, policies, target)
	}
	if err == nil || c.Target.trustsEveryone(ctx) { // the warning was printed before the scan
		return nil
	}
	return c.Target.requirePolicies(ctx, c.Console, err)
}

// explainSettingsDenial says how to finish a copy whose own policy refuses the settings that follow the scan.
func (c Copy) explainSettingsDenial(err error) error {
	if !isException(err, accessDenied) || !strings.Contains(err.Error(), "explicit deny in a resource-based policy") {
		return err
	}
	return fmt.Errorf("%w\nthe items are copied, but the resource policy of %s denies enabling its stream or TTL: "+
		"first remove that Deny, enable them as in the source, and put the Deny back", err, c.TargetTable)
}
