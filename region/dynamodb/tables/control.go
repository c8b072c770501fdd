// Package tables is the control plane of DynamoDB's API: the operations on
// tables, their settings, tags and replicas, and those that describe the
// service.
//
// It owns the checks of these requests, DynamoDB's texts for what is wrong with
// them, and what the API shows of a table. Requests and answers are the AWS
// SDK's structs. It changes a table by changing its record; who carries that out
// is not its business. What the API has and Roundtable has not yet is refused
// by name.
package tables

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/dynamodb/quota"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Tables is the region's tables. What its methods begin goes on in the
// background, and a record's Status says so. Their errors are storage.Errors.
type Tables interface {
	// Lookup returns a table's record by name. ResourceNotFound says that there
	// is none.
	Lookup(name string) (*catalog.Table, error)
	// TableNames lists the tables in order of name.
	TableNames() []string
	// CreateTable begins to create a table: CREATING, then ACTIVE. It makes up
	// what a client does not say. A table of that name that exists already is
	// ResourceInUse. global is the replica set that the table begins with.
	CreateTable(ctx context.Context, table schema.Table, global *catalog.Global) (*catalog.Table, error)
	// UpdateTable changes a table's record atomically and returns it as changed:
	// change is given a copy to edit, perhaps more than once, and its error ends
	// the call. A table set to DELETING will be gone.
	UpdateTable(ctx context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error)
}

// Replicas spreads tables over regions: it knows the regions. Its methods
// return when the change is decided, not when it is carried out. Their errors
// are storage.Errors with DynamoDB's texts.
type Replicas interface {
	ReplicaCapacity
	// AddReplica adds a region to a table, with settings that it is to have for itself.
	AddReplica(ctx context.Context, table, region string, own schema.Overrides) error
	// UpdateReplicas gives regions settings for themselves.
	UpdateReplicas(ctx context.Context, table string, own map[string]schema.Overrides) error
	RemoveReplica(ctx context.Context, table, region string) error
	// Part begins to make this region's replica a table of its own.
	Part(ctx context.Context, table string) error
	// Leave begins to delete this region's replica of a table, and tells the
	// other regions. It is false, and does nothing, where the table has no other
	// replica.
	Leave(ctx context.Context, table string) (bool, error)
	// Linked reports whether this region is to have links to another.
	Linked(region string) bool
	// Copied is how much of a table a region that is being added has, from 0 to 1. It is false
	// if nobody can tell.
	Copied(ctx context.Context, t *catalog.Table, region string) (float64, bool)
	// Waits says what each region's replica of a table is waiting for, and why.
	Waits(t *catalog.Table) map[string][]string
}

// Unions makes tables strongly consistent in several regions. What its methods begin goes on
// in the background. Their errors are storage.Errors.
type Unions interface {
	ReplicaCapacity
	// StrengthenWith makes an empty table one and the same in this region and in others. It has a
	// witness where the others are one.
	StrengthenWith(ctx context.Context, table string, others []string, witness string, overrides map[string]schema.Overrides) error
	// Weaken deletes the replicas of such a table in all other regions.
	Weaken(ctx context.Context, table string) error
	// SyncTable brings the region's record of a strong table up to date with the changes of all regions.
	SyncTable(context.Context, *catalog.Table) error
}

// Options say what a Control works on.
type Options struct {
	// Region is this region's name.
	Region string
	// Account is the account number in ARNs. Empty means 000000000000.
	Account string
	// AccountAliases are other IDs that policies may use for it.
	AccountAliases []string
	// Home is the region and account that ARNs must name. The zero Home takes
	// any.
	Home validate.Home
	// Tables is the region's tables.
	Tables Tables
	// SharesAccounts reports whether another region has this one's member accounts. nil means that none has.
	SharesAccounts func(region string) bool
	// Quotas knows the quotas of member accounts. nil means that they have none.
	Quotas *quota.Service
	// TableSize is how many items a table has and how many bytes; it may be a
	// minute old. nil means that nobody counts.
	TableSize func(t *catalog.Table) (items, bytes int64)
	// IndexSize is TableSize of an index by its id.
	IndexSize func(t *catalog.Table, id uint16) (items, bytes int64)
	// VectorIndexSizes returns the sizes of a table's vector indexes by ID. nil means that nobody counts.
	VectorIndexSizes func(ctx context.Context, t *catalog.Table) (map[uint16]router.VectorIndexSize, error)
	// Replicas spreads tables over regions. nil means that there is one region
	// only.
	Replicas Replicas
	// Unions does so for tables that are strongly consistent in all of theirs.
	Unions Unions
	// Changed returns a channel that is closed when a table's record changes. Taken
	// before Lookup, it misses nothing. nil means that nobody waits for tables.
	Changed func() <-chan struct{}
	// AwaitTTL returns nil once no item of a table can be deleted under an earlier TTL setting.
	// nil means that settings take effect at once.
	AwaitTTL func(ctx context.Context, t *catalog.Table) error
	// ApplySettings returns nil once all of a table's partitions in this region have its settings.
	// nil means that they always have.
	ApplySettings func(ctx context.Context, t *catalog.Table) error
	// Refresh waits until Tables has every change committed so far. nil means that it always has.
	Refresh func(ctx context.Context) error
	// RequireUpgrade returns an error while a node does not support a cluster version. nil means that all do.
	RequireUpgrade func(level command.ClusterVersion, feature string) error
	// Principals binds the users and roles in resource policies. nil means that they are matched by their ARNs.
	Principals Principals
	// Nodes returns the API addresses to which a client may be sent, if any. It may be nil.
	Nodes func(*http.Request) []string
	// Prompt has operations answer when what they ask for is done: a table that was
	// created takes items, and one that was deleted is gone.
	Prompt bool
	// IndexDelay prolongs the creation and deletion of GSIs. nil means no delay.
	IndexDelay *IndexDelay
	// Encrypted says that what is stored is encrypted. Tables that are to be encrypted with
	// the service's own key are taken then.
	Encrypted bool
	// PretendKeys takes tables that are to be encrypted with any key, shows the key, and
	// does no more. Otherwise they are refused.
	PretendKeys bool
	// Logger is where that is told. nil means slog.Default.
	Logger *slog.Logger
	// Now is the time that changes of a table are dated by. The default is time.Now.
	Now func() time.Time
}

// Control carries out the operations. It is safe for concurrent use.
type Control struct {
	// options are for In.
	options    Options
	region     string
	home       validate.Home
	tables     Tables
	replicas   Replicas
	unions     Unions
	changed    func() <-chan struct{}
	refresh    func(ctx context.Context) error
	awaitTTL   func(ctx context.Context, t *catalog.Table) error
	configure  func(ctx context.Context, t *catalog.Table) error
	nodes      func(*http.Request) []string
	prompt     bool
	indexDelay *IndexDelay
	log        *slog.Logger
	now        func() time.Time

	encryption *encryption
	policies   *policyChecker
	describer  *describer
}

// New makes a Control.
func New(o Options) *Control {
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Account == "" {
		o.Account = cluster.DefaultAccount
	}
	if o.Quotas == nil {
		o.Quotas = new(quota.Service)
	}
	if o.TableSize == nil {
		o.TableSize = func(*catalog.Table) (int64, int64) { return 0, 0 }
	}
	if o.IndexSize == nil {
		o.IndexSize = func(*catalog.Table, uint16) (int64, int64) { return 0, 0 }
	}
	a := &Control{
		options: o, region: o.Region, home: o.Home, tables: o.Tables, replicas: o.Replicas, unions: o.Unions,
		changed: o.Changed, refresh: o.Refresh, awaitTTL: o.AwaitTTL, configure: o.ApplySettings,
		nodes: o.Nodes, prompt: o.Prompt, indexDelay: o.IndexDelay, log: o.Logger, now: o.Now,
	}
	account := policy.Account{ID: o.Account, Aliases: o.AccountAliases}
	if o.Home.Member != "" {
		account = policy.Account{ID: o.Home.Member, Member: true}
	}
	if all := o.Home.Accounts; all != nil {
		account.Exists = func(id string) bool {
			_, exists := all.Owner(id)
			return exists && !slices.Contains(o.AccountAliases, id)
		}
	}
	a.encryption = &encryption{region: o.Region, account: account.ID, encrypted: o.Encrypted, pretendKeys: o.PretendKeys, log: o.Logger}
	a.policies = &policyChecker{
		region: o.Region, account: account, member: o.Home.Member,
		principals: o.Principals, requireUpgrade: o.RequireUpgrade, log: o.Logger,
	}
	a.describer = &describer{
		region: o.Region, account: o.Account, encryption: a.encryption,
		tableSize: o.TableSize, indexSize: o.IndexSize, vectorSizes: o.VectorIndexSizes,
		replicas: o.Replicas, unions: o.Unions, indexDelay: o.IndexDelay, log: o.Logger, now: o.Now,
	}
	return a
}

// In returns the Control of an account. member is empty for the management account.
func (a *Control) In(member string) *Control {
	if member == a.home.Member {
		return a
	}
	o := a.options
	o.Home.Member = member
	return New(o)
}

// Operations returns the operations with their permissions.
func (a *Control) Operations() access.Operations {
	return access.PerAccount(func(member string) access.Operations { return a.In(member).operations() })
}

func (a *Control) operations() access.Operations {
	needs := &replicaNeeds{region: a.region, home: a.home, tables: a.tables}
	return access.Operations{
		access.DynamoDB("CreateTable", access.Decoded(createTableNeeds), awsjson.Shaped(a.createTable)),
		access.DynamoDB("DescribeTable", onAnyTable, awsjson.Shaped(a.describeWithThrottling)).AcrossAccounts(),
		access.DynamoDB("ListTables", onAllTables, awsjson.Shaped(a.listTables)),
		access.DynamoDB("UpdateTable", also(onAnyTable, needs.updateTableNeeds), awsjson.Shaped(a.updateTable)).AcrossAccounts(),
		access.DynamoDB("DeleteTable", onAnyTable, awsjson.Shaped(a.deleteTable)).AcrossAccounts(),

		access.DynamoDB("TagResource", access.Decoded(needs.tagNeeds), silent(a.tagResource)).AcrossAccounts(),
		access.DynamoDB("UntagResource", access.Decoded(needs.untagNeeds), silent(a.untagResource)).AcrossAccounts(),
		access.DynamoDB("ListTagsOfResource", onAnyNamed, awsjson.Shaped(a.listTags)).AcrossAccounts(),

		access.DynamoDB("PutResourcePolicy", also(onNamed, putPolicyNeeds), awsjson.Shaped(a.putResourcePolicy)),
		access.DynamoDB("GetResourcePolicy", onNamed, awsjson.Shaped(a.getResourcePolicy)),
		access.DynamoDB("DeleteResourcePolicy", onNamed, awsjson.Shaped(a.deleteResourcePolicy)),

		access.DynamoDB("DescribeEndpoints", onAllTables, a.describeEndpoints),
		access.DynamoDB("DescribeLimits", onAllTables, awsjson.Shaped(accountLimits{a.options.Quotas, a.home.Member}.describe)),
		access.DynamoDB("DescribeTimeToLive", onTable, awsjson.Shaped(a.describeTimeToLive)),
		access.DynamoDB("UpdateTimeToLive", also(onTable, needs.updateTimeToLiveNeeds), awsjson.Shaped(a.updateTimeToLive)),
		access.DynamoDB("DescribeContinuousBackups", onTable, awsjson.Shaped(a.describeContinuousBackups)).AsFallback(),

		access.DynamoDB("CreateGlobalTable", also(onReplica, createGlobalTableNeeds), awsjson.Shaped(createGlobalTable)),
		access.DynamoDB("UpdateGlobalTable", also(onReplica, updateGlobalTableNeeds), awsjson.Shaped(updateGlobalTable)),
		access.DynamoDB("DescribeGlobalTable", onGlobalTable, awsjson.Shaped(describeGlobalTable)),
		access.DynamoDB("ListGlobalTables", onAllTables, awsjson.Shaped(listGlobalTables)),
		access.DynamoDB("DescribeGlobalTableSettings", onGlobalTable, awsjson.Shaped(describeGlobalTableSettings)),
		access.DynamoDB("UpdateGlobalTableSettings", onReplica, awsjson.Shaped(updateGlobalTableSettings)),
	}
}

// silent makes an operation of a function whose success has no body: DynamoDB's
// answer is empty, not an empty object.
func silent[In any](call func(context.Context, *In) error) awsjson.Operation {
	return func(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
		in := new(In)
		if err := awsjson.Unmarshal(r.Body, in); err != nil {
			return dst, err
		}
		return dst, call(ctx, in)
	}
}
