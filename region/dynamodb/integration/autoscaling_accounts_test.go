package integration

import (
	"context"
	"fmt"
	"iter"
	"reflect"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/controller"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/store"
)

const memberOrders = "111122223333:orders"

// giveToMember moves "orders" and its targets to a member account, and creates it again.
func (f *scalingFixture) giveToMember() {
	_ = f.tables.edit(func(tables map[string]*catalog.Table) error {
		tables[memberOrders] = new(*tables["orders"])
		tables[memberOrders].Name = memberOrders
		delete(tables, "orders")
		return nil
	})
	f.create("orders")
}

type slowScaling struct{ controller.Tables }

func (s slowScaling) UpdateScaling(ctx context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error) {
	time.Sleep(100 * time.Millisecond)
	return s.Tables.UpdateScaling(ctx, name, change)
}

func TestMembersActionsDoNotDelayOthers(t *testing.T) {
	runScaling(t, func(t *testing.T, f *scalingFixture) {
		f.do("RegisterScalableTarget", writes+bounds(1, 100))
		for i := range 150 {
			f.do("PutScheduledAction", writes+action(fmt.Sprintf("a%03d", i), "at(2000-01-01T00:00:00)", 1, 101+i))
		}
		f.giveToMember()
		f.do("RegisterScalableTarget", writes+bounds(1, 100))
		f.do("PutScheduledAction", writes+action("raise", "at(2000-01-01T00:00:03)", 50, 100))
		env := f.env
		env.Tables = slowScaling{env.Tables}
		f.start(env)
		pass(8 * time.Second)
		f.wantWrites("while the member's actions run", 50)
		pass(time.Minute)
		if got := f.tables.State().Tables[memberOrders].Scaling[0].MaxUnits; got != 250 {
			t.Errorf("the member's maximum is %d, which is not that of its last action", got)
		}
	})
}

// timelineCounter counts the reads of the activities of all accounts.
type timelineCounter struct {
	store.System
	reads int
}

func (c *timelineCounter) All(ctx context.Context, space string, r systable.Range) iter.Seq2[systable.Record, error] {
	if space == "autoscaling/timeline" {
		c.reads++
	}
	return c.System.All(ctx, space, r)
}

func TestActivitiesOfOtherAccountsAreNotRead(t *testing.T) {
	runScaling(t, func(t *testing.T, f *scalingFixture) {
		counter := &timelineCounter{System: f.system}
		f.env.Store = store.New(counter)
		f.api = autoscaling.New(f.env, "eu", "000000000000")
		register := func() {
			for _, minimum := range []int{20, 30, 40} {
				for _, target := range []string{writes, reads, indexReads} {
					f.do("RegisterScalableTarget", target+bounds(minimum, 100))
					pass(time.Second)
				}
			}
		}
		register()
		f.giveToMember()
		register()
		own := f.activities(dynamodbOnly + `, "MaxResults": 2`)
		if len(own) != 9 || counter.reads > 0 {
			t.Errorf("%d activities, after %d reads of the timeline", len(own), counter.reads)
		}
		_ = f.tables.edit(func(tables map[string]*catalog.Table) error {
			delete(tables, memberOrders)
			return nil
		})
		if alone := f.activities(dynamodbOnly); !reflect.DeepEqual(alone, own) || counter.reads == 0 {
			t.Errorf("without other accounts: %d activities, after %d reads of the timeline", len(alone), counter.reads)
		}
	})
}
