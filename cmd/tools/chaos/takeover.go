package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/fault"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/region/multiregion/routing"
)

// takeoverKind is not among the default faults, because it gives the nodes a global endpoint.
const takeoverKind = "takeover"

var takeoverCases = []func(t target) (string, fault.Fault){
	func(t target) (string, fault.Fault) {
		return "take over a killed region", t.takeovers.During(fault.Kill(t.nodes...), t.regions)
	},
	func(t target) (string, fault.Fault) {
		return "take over a region that is cut off", t.takeovers.During(fault.Cut(t.deployment, t.regions[0].Name), t.regions)
	},
}

// Takeovers writes through the global endpoint. Each write has its own item, so that none may be lost in a conflict.
type Takeovers struct {
	// Table is a global table of all regions.
	Table   string
	Log     func(line string)
	written []map[string]types.AttributeValue
}

// startTakeovers creates their table, if the plan needs it.
func (r *run) startTakeovers(ctx context.Context) error {
	if !slices.Contains(r.Plan.kinds, takeoverKind) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, setUp)
	defer cancel()
	r.Plan.takeovers = &Takeovers{Table: r.Table + "-takeover", Log: r.Log}
	return sdk.GlobalTable(ctx, r.Regions, r.Plan.takeovers.Table)
}

// During makes the second region serve the clients of the first during its loss. They must return with all acknowledged writes.
func (w *Takeovers) During(loss fault.Fault, regions []*local.Region) fault.Fault {
	lost, successor := regions[0], regions[1]
	return fault.Fault{
		Name: fmt.Sprintf("%s, and take over in %s", loss.Name, successor.Name),
		Begin: func(ctx context.Context) error {
			if err := errors.Join(w.write(ctx, lost, lost, regions), loss.Begin(ctx)); err != nil {
				return err
			}
			began := time.Now()
			if err := operate(ctx, successor, "/regions/"+lost.Name+"/takeover"); err != nil {
				return err
			}
			if err := w.write(ctx, lost, successor, regions[1:]); err != nil {
				return err
			}
			w.Log(fmt.Sprintf("  %s serves the clients of %s after %v", successor.Name, lost.Name, short(time.Since(began))))
			if lost.Nodes[0].Running() {
				return w.write(ctx, lost, lost, regions[:1]) // a late write
			}
			return nil
		},
		End: func(ctx context.Context) error {
			if err := loss.End(ctx); err != nil {
				return err
			}
			if err := operate(ctx, lost, "/regions/"+lost.Name+"/resume"); err != nil {
				return err
			}
			return errors.Join(w.write(ctx, lost, lost, regions), w.check(ctx, lost))
		},
	}
}

// operate repeats an operator's command until it succeeds.
func operate(ctx context.Context, r *local.Region, path string) error {
	return local.Until(ctx, path, func(ctx context.Context) (bool, error) {
		_, err := operations.Call(ctx, http.MethodPost, r.Nodes[rand.IntN(len(r.Nodes))].Operations, path)
		return err == nil, err
	})
}

// globalClient signs for home, and calls the global endpoint of a node of another region or the same.
func globalClient(home, through *local.Region) *dynamodb.Client {
	return sdk.Client(&local.Region{Name: home.Name, Endpoint: "http://" + through.Nodes[rand.IntN(len(through.Nodes))].GlobalEndpoint})
}

// write puts items as a client of home, until server has answered through each of some regions.
func (w *Takeovers) write(ctx context.Context, home, server *local.Region, through []*local.Region) error {
	for _, r := range through {
		client := globalClient(home, r)
		if err := local.Until(ctx, fmt.Sprintf("%s to serve a client of %s through %s", server.Name, home.Name, r.Name), func(ctx context.Context) (bool, error) {
			item := map[string]types.AttributeValue{sdk.PK: &types.AttributeValueMemberS{Value: fmt.Sprint(rand.Uint64())}}
			out, err := client.PutItem(ctx, &dynamodb.PutItemInput{TableName: &w.Table, Item: item})
			if err != nil {
				return false, err
			}
			w.written = append(w.written, item)
			return middleware.GetRawResponse(out.ResultMetadata).(*smithyhttp.Response).Header.Get(routing.RegionHeader) == server.Name, nil
		}); err != nil {
			return err
		}
	}
	return nil
}

// check reads the acknowledged writes since the last check. Clients that have returned must see them at once.
func (w *Takeovers) check(ctx context.Context, home *local.Region) error {
	client := globalClient(home, home)
	defer func() { w.written = nil }()
	for _, key := range w.written {
		if err := local.Until(ctx, "an acknowledged write", func(ctx context.Context) (bool, error) {
			out, err := client.GetItem(ctx, &dynamodb.GetItemInput{TableName: &w.Table, Key: key, ConsistentRead: new(true)})
			if err == nil && out.Item == nil {
				err = &local.GiveUp{Reason: fmt.Sprintf("the clients of %s have returned without item %s", home.Name, sdk.Text(key[sdk.PK]))}
			}
			return err == nil, err
		}); err != nil {
			return err
		}
	}
	return nil
}
