package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

// ExtensionsSurvive is a guarantee that runs with attribute-level merge check.
const ExtensionsSurvive = "an item whose TTL was extended or removed survives a concurrent expiry, with all its updates"

const sessionPrefix = "session "

// ttlExtensions is the part of the merge workload that races with TTL. One region extends the life of an item,
// while the others update it and may expire it. The updates do not conflict, so none may be lost.
type ttlExtensions struct {
	*simulation
	// counter says that the TTL attribute is a counter.
	counter bool
	// sessions is complete once run has returned.
	sessions []*expiringSession
}

// expiringSession is one item, and the update that each region makes to it.
type expiringSession struct {
	name    string
	updates []sessionUpdate
}

// sessionUpdate sets the attribute that is named after its region, and may also write the TTL attribute.
type sessionUpdate struct {
	region string
	delay  time.Duration
	// action continues the SET clause, and may use operand as :n.
	action  string
	operand int64
	extends bool
	// acknowledged is set once the update has succeeded.
	acknowledged bool
}

func (x *ttlExtensions) run(ctx context.Context) {
	random := randomFor(x.plan.Seed, "TTL extensions")
	var clients sync.WaitGroup
	defer clients.Wait()
	for loop.Sleep(ctx, upTo(random, 500*time.Millisecond)) {
		life, home := upTo(random, shortLife), x.Regions[random.IntN(len(x.Regions))]
		session := &expiringSession{fmt.Sprint(sessionPrefix, len(x.sessions)), x.drawUpdates(random, life)}
		x.sessions = append(x.sessions, session)
		clients.Go(func() {
			put := fmt.Sprintf(`{"TableName": %q, "Item": {%s, "home": {"S": %q}, %q: {"N": "%d"}}}`,
				Orders, x.key(session.name), home.Name, attributeExpiry, time.Now().Add(life).Unix())
			if outcome, _ := home.attempt(ctx, "PutItem", put, nil); outcome != check.Done {
				return
			}
			for i, r := range x.Regions {
				clients.Go(func() { x.update(ctx, r, session.name, &session.updates[i]) })
			}
		})
	}
}

func (x *ttlExtensions) drawUpdates(random *rand.Rand, life time.Duration) []sessionUpdate {
	const add, remove = " ADD " + attributeExpiry + " :n", " REMOVE " + attributeExpiry
	extensions := []sessionUpdate{
		{action: add, operand: int64(longLife.Seconds())},
		{action: fmt.Sprintf(", %s = %[1]s + :n", attributeExpiry), operand: int64(longLife.Seconds())},
		{action: fmt.Sprintf(", %s = :n", attributeExpiry), operand: time.Now().Add(longLife).Unix()},
		{action: remove},
	}
	extension, extender := extensions[random.IntN(len(extensions))], random.IntN(len(x.Regions))
	updates := make([]sessionUpdate, len(x.Regions))
	for i := range updates {
		u := &updates[i]
		switch {
		case i == extender:
			u.action, u.operand, u.extends = extension.action, extension.operand, true
		case x.counter && extension.action != remove && random.IntN(2) == 0:
			u.action, u.operand = add, random.Int64N(3)-1
		}
		// Only the updates shortly before the expiry are likely to be concurrent with it.
		u.region, u.delay = x.Regions[i].Name, life-upTo(random, life/2+1)
	}
	return updates
}

func (x *ttlExtensions) update(ctx context.Context, r *Region, name string, u *sessionUpdate) {
	if !loop.Sleep(ctx, u.delay) {
		return
	}
	outcome, _ := r.attempt(ctx, "UpdateItem", fmt.Sprintf(`{"TableName": %q, "Key": {%s}, "UpdateExpression": "SET %s = :n%s",
		"ConditionExpression": "attribute_exists(id)", "ExpressionAttributeValues": {":n": {"N": "%d"}}}`,
		Orders, x.key(name), u.region, u.action, u.operand), nil)
	u.acknowledged = outcome == check.Done
}

// expiring returns an error while a region has a session that TTL is about to delete.
func (x *ttlExtensions) expiring(ctx context.Context) error {
	return x.checkReplicas(ctx, func(items map[string]image) error {
		for name, it := range items {
			end, err := strconv.ParseInt(it[attributeExpiry].N, 10, 64)
			if strings.HasPrefix(name, sessionPrefix) && err == nil && time.Until(time.Unix(end, 0)) < 2*shortLife {
				return &check.Violation{Promise: ExpiredItemsGo, Detail: fmt.Sprintf("%s is %v", name, it)}
			}
		}
		return nil
	})
}

func (x *ttlExtensions) check(ctx context.Context) error {
	return x.checkReplicas(ctx, func(items map[string]image) error { return checkExtensions(x.sessions, items) })
}

// checkExtensions checks that each session with an acknowledged extension exists, and that each that exists is whole.
func checkExtensions(sessions []*expiringSession, items map[string]image) error {
	for _, session := range sessions {
		it, exists := items[session.name]
		for _, u := range session.updates {
			if u.acknowledged && (exists || u.extends) && (it["home"].S == "" || it[u.region].N == "") {
				return &check.Violation{Promise: ExtensionsSurvive, Detail: fmt.Sprintf("%s is %v after %+v", session.name, it, session.updates)}
			}
		}
	}
	return nil
}
