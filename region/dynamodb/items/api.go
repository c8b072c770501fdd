// Package items is DynamoDB's operations on items: what each request must look
// like, what it asks of a table, and what it answers.
//
// It has one file per family of operations. It owns the order in which
// requests are checked and DynamoDB's texts for what is wrong with them, and
// the arithmetic of consumed capacity. Conditions and updates are evaluated by
// the partitions; the package parses them into commands.
//
// It knows tables and items, not where they are. It does not know of HTTP.
package items

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/dynamodb/admission"
	"github.com/roundtabledb/roundtable/region/dynamodb/throttle"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/region/service/usage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Store holds the items of the region's tables. Its errors are storage.Errors.
type Store interface {
	// Lookup returns a table by name. ResourceNotFound says that there is none.
	Lookup(name string) (*catalog.Table, error)
	// ServingItems returns an UPDATING table that is known without a round trip to serve items, or nil.
	ServingItems(name, region string) *catalog.Table
	// RefreshTable returns nil once Lookup includes all changes that were made to a table before the call.
	RefreshTable(*catalog.Table) error
	// RefillError returns what to tell the clients of a replica that is backfilled again, or nil for any other table.
	RefillError(*catalog.Table) error
	// Execute carries out one command, exactly once.
	Execute(ctx context.Context, t *catalog.Table, cmd *command.Command) (command.Result, error)
	// ExecuteAll carries out commands side by side, in no promised order.
	ExecuteAll(ctx context.Context, cmds []router.TableCommand) []router.Outcome
	// Transact carries out all commands or none, once for a token.
	Transact(ctx context.Context, cmds []router.TableCommand, token *command.Txn) (command.Result, error)
	// Replay returns the result of a transaction that has committed with this token. It only reads.
	Replay(ctx context.Context, cmds []router.TableCommand, token *command.Txn) (res command.Result, found bool, err error)
	// ReplayOrCancel is Replay, but if it finds nothing, no earlier request with this token will commit.
	ReplayOrCancel(ctx context.Context, cmds []router.TableCommand, token *command.Txn) (res command.Result, found bool, err error)
	// Get reads one item, nil when there is none.
	Get(ctx context.Context, t *catalog.Table, key []byte, consistent bool) (item.Encoded, error)
	// GetAll reads items as they were at one moment, consistently.
	GetAll(ctx context.Context, keys []router.TableKey) ([]layout.Record, error)
	// Page reads items in key order until a limit of req or the end of its
	// range is reached. A page that stops at a limit has More, even when it
	// stopped at the last item of the range.
	Page(ctx context.Context, t *catalog.Table, req machine.PageRequest, consistent bool) (machine.Page, error)
	// SearchVectors searches a vector index.
	SearchVectors(ctx context.Context, t *catalog.Table, q router.VectorQuery) (router.VectorResult, error)
}

// API carries out the operations. It is safe for concurrent use.
type API struct {
	store Store
	// items reads and writes items. It is store, unless there is an interceptor.
	items       Store
	interceptor Interceptor
	home        validate.Home
	sizes       *itemSizes
	// activations limits how long requests wait for a new replica's table.
	activations *activations
	// tableCheck is set only in the copy that serves one request.
	tableCheck *access.TableCheck
	// movable is set in such a copy if the client's next request may go to another replica.
	movable bool
	// Region names this region among the replicas of global tables.
	Region string
	// TableSize is how many bytes a table has; it may be a minute old. nil means that
	// nobody counts.
	TableSize func(t *catalog.Table) (items, bytes int64)
	// Observers are told what each request consumed.
	Observers usage.Observers
	// CachedTable returns a table without waiting for the catalog, or nil. Without it, the observers
	// are not told the tables of an invalid request.
	CachedTable func(name string) *catalog.Table
	// Throttle limits tables' throughput. nil limits nothing. ARNPrefix and a table's name make
	// the ARN that its exceptions show.
	Throttle  *throttle.Limiter
	ARNPrefix string
	// Admission protects the node from overload. nil admits everything.
	Admission *admission.Controller
	// Now is the region's clock.
	Now func() time.Time
}

// New makes an API. home is the region and account that ARNs must name.
func New(store Store, home validate.Home) *API {
	return &API{store: store, items: store, home: home, sizes: new(itemSizes), activations: new(activations), Now: time.Now}
}

// Operations returns the operations with their permissions. Both parse a request with the same
// code, so they cannot disagree on what it does.
func (a *API) Operations() access.Operations {
	return access.PerAccount(func(member string) access.Operations { return a.in(member).operations() })
}

// in returns the API of an account. member is empty for the management account.
func (a *API) in(member string) *API {
	if member == "" {
		return a
	}
	own := *a
	own.home.Member = member
	return &own
}

func (a *API) operations() access.Operations {
	declare := func(name string, permissions access.Permissions, h handler) access.Operation {
		return access.DynamoDB(name, permissions, a.intercepted(name, a.metered(name, h))).AsDataEvent().WithTableCheck()
	}
	// A policy's conditions look tables up. Only the operation knows which region their ARNs must name.
	needs := new(*a)
	needs.home.Region = ""
	return access.Operations{
		declare("PutItem", needs.itemNeeds(putItem), writing(putItem)),
		declare("GetItem", needs.itemNeeds(getItem), (*apiCall).getItem),
		declare("DeleteItem", needs.itemNeeds(deleteItem), writing(deleteItem)),
		declare("UpdateItem", needs.itemNeeds(updateItem), writing(updateItem)),
		declare("Query", needs.pageNeeds(queryInput), (*apiCall).query),
		declare("Scan", needs.pageNeeds(scanInput), (*apiCall).scan),
		declare("SearchVectors", searchNeeds, (*apiCall).searchVectors),
		declare("BatchGetItem", needs.batchGetNeeds, (*apiCall).batchGetItem),
		declare("BatchWriteItem", needs.batchWriteNeeds, (*apiCall).batchWriteItem),
		declare("ExecuteStatement", needs.executeNeeds, (*apiCall).executeStatement),
		declare("BatchExecuteStatement", needs.batchExecuteNeeds, (*apiCall).batchExecuteStatement),
		declare("ExecuteTransaction", needs.executeTransactionNeeds, (*apiCall).executeTransaction),
		declare("TransactGetItems", needs.transactGetNeeds, (*apiCall).transactGetItems),
		declare("TransactWriteItems", needs.transactWriteNeeds, (*apiCall).transactWriteItems),
	}
}
