// Package autoscaling serves the Application Auto Scaling API for DynamoDB tables and global secondary indexes,
// and DynamoDB's two operations on the auto scaling of replicas. It validates requests, declares their
// permissions and stores the settings. Package controller acts on them.
package autoscaling

import (
	"cmp"
	"context"
	"maps"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/controller"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/store"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/monitoring/history"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/storage"
)

// API serves the operations. It is safe for concurrent use.
type API struct {
	env             controller.Env
	region, account string
	// member is the account that has the targets, or empty for the management account.
	member string
}

// New returns an API whose ARNs name a region and an account.
func New(env controller.Env, region, account string) *API {
	return &API{env: env, region: region, account: account}
}

// Feature is Application Auto Scaling. The catalog's leader runs its controller.
func Feature(env *service.Env) (service.Service, error) {
	scaling := controller.Env{
		Catalog: env.Node().Catalog(), Tables: service.Use[*tables.Control](env), Store: store.New(env.System),
		History: service.Use[*history.Recorder](env), Now: env.Node().Now, Logger: env.Logger,
	}
	return service.Service{
		Operations: New(scaling, env.Region, env.Account).Operations(),
		Run:        controller.New(scaling, env.LeadsCatalog).Run,
	}, nil
}

// Operations returns the operations with their permissions.
func (a *API) Operations() access.Operations {
	return access.PerAccount(func(member string) access.Operations {
		return (&API{env: a.env, region: a.region, account: cmp.Or(member, a.account), member: member}).operations()
	})
}

func (a *API) operations() access.Operations {
	const prefix = awsjson.AutoScalingPrefix
	onTarget, onARN := access.Decoded(a.targetNeeds), access.Decoded(a.arnNeeds)
	onNoResource := access.Always(access.Need{Service: awsjson.AutoScaling.Name, ARN: "*"})
	return access.Operations{
		access.Declare(prefix+"RegisterScalableTarget", access.Decoded(a.registrationNeeds), awsjson.Shaped(a.register)),
		access.Declare(prefix+"DeregisterScalableTarget", onTarget, a.auditTarget(awsjson.Shaped(a.deregister))),
		access.Declare(prefix+"DescribeScalableTargets", onNoResource, awsjson.Shaped(a.describeTargets)),
		access.Declare(prefix+"PutScalingPolicy", onTarget, awsjson.Shaped(a.putPolicy)),
		access.Declare(prefix+"DeleteScalingPolicy", onTarget, awsjson.Shaped(a.deletePolicy)),
		access.Declare(prefix+"DescribeScalingPolicies", onNoResource, awsjson.Shaped(a.describePolicies)),
		access.Declare(prefix+"PutScheduledAction", onTarget, awsjson.Shaped(a.putAction)),
		access.Declare(prefix+"DeleteScheduledAction", onTarget, awsjson.Shaped(a.deleteAction)),
		access.Declare(prefix+"DescribeScheduledActions", onNoResource, awsjson.Shaped(a.describeActions)),
		access.Declare(prefix+"DescribeScalingActivities", onNoResource, awsjson.Shaped(a.describeActivities)),
		access.Declare(prefix+"TagResource", access.Decoded(a.tagNeeds), awsjson.Shaped(a.tag)),
		access.Declare(prefix+"UntagResource", access.Decoded(a.untagNeeds), awsjson.Shaped(a.untag)),
		access.Declare(prefix+"ListTagsForResource", onARN, awsjson.Shaped(a.listTags)),
		access.Declare(prefix+"GetPredictiveScalingForecast", onNoResource, refuseForecast),
	}
}

// empty is the response of an operation that returns nothing.
type empty struct{}

func refuseForecast(_ context.Context, _ *awsjson.Request, dst []byte) ([]byte, error) {
	return dst, unsupported("GetPredictiveScalingForecast")
}

func unsupported(what string) error {
	return awsjson.Validationf("%s is not supported: Roundtable scales DynamoDB tables and indexes by target tracking and on a schedule", what)
}

func concurrentUpdate() error {
	return awsjson.NewException("ConcurrentUpdateException", "The scalable target or its table is being changed. Try again.")
}

// state returns a catalog with every change so far, whichever node made it.
func (a *API) state(ctx context.Context) (*catalog.State, error) {
	if err := a.env.Catalog.Refresh(ctx); err != nil {
		return nil, err
	}
	return a.env.Catalog.State(), nil
}

// targets returns the account's targets by their keys.
func (a *API) targets(state *catalog.State) map[string]store.Target {
	targets := store.Targets(state)
	maps.DeleteFunc(targets, func(_ string, t store.Target) bool { return t.Table.Member() != a.member })
	return targets
}

// find returns a target or ObjectNotFoundException.
func (a *API) find(ctx context.Context, ref targetRef) (store.Target, error) {
	state, err := a.state(ctx)
	if err != nil {
		return store.Target{}, err
	}
	t, ok := ref.in(state.Tables[ref.table])
	if !ok {
		return t, ref.notRegistered()
	}
	return t, nil
}

// update changes the record of a target's table.
func (a *API) update(ctx context.Context, ref targetRef, missing error, change func(*catalog.Table) error) (*catalog.Table, error) {
	table, err := a.env.Tables.UpdateScaling(ctx, ref.table, change)
	switch storage.KindOf(err) {
	case storage.ResourceNotFound:
		return nil, missing
	case storage.ResourceInUse:
		return nil, concurrentUpdate()
	}
	return table, err
}

// updateTarget calls change, perhaps more than once, with a target that exists.
func (a *API) updateTarget(ctx context.Context, ref targetRef, change func(store.Target) error) error {
	// The node may not know of the table yet.
	if _, err := a.find(ctx, ref); err != nil {
		return err
	}
	_, err := a.update(ctx, ref, ref.notRegistered(), func(table *catalog.Table) error {
		t, ok := ref.in(table)
		if !ok {
			return ref.notRegistered()
		}
		return change(t)
	})
	return err
}

func (a *API) targetARN(t store.Target) string {
	return arn.Format("application-autoscaling", a.region, a.account, targetResource+t.ID())
}

// childARN is the ARN of a policy or a scheduled action. kind is "scalingPolicy" or "scheduledAction".
func (a *API) childARN(t store.Target, kind, suffix string) string {
	return arn.Format("autoscaling", a.region, a.account, kind+":"+stableUUID(t.Key())+":resource/dynamodb/"+t.ResourceID()+":"+suffix)
}

func stableUUID(name string) string { return uuid.NewSHA1(uuid.Nil, []byte(name)).String() }
