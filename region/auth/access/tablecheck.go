package access

import (
	"context"
	"sync"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// TableCheck authorizes an unlimited caller's request only if one of its tables has a policy or another account. That saves parsing the
// request twice. It looks at the records that the operation itself uses. A look at the cached catalog beforehand would
// miss a table that the node learns of while the operation runs.
type TableCheck struct {
	context.Context
	call  call
	needs Permissions

	once    sync.Once
	err     error
	pending pendingDenial
}

type tableCheckKey struct{}

// TableCheckOf returns the check that an operation declared WithTableCheck has to make, or nil if the request is
// authorized already.
func TableCheckOf(ctx context.Context) *TableCheck {
	c, _ := ctx.Value(tableCheckKey{}).(*TableCheck)
	return c
}

// Value implements context.Context.
func (c *TableCheck) Value(key any) any {
	switch key.(type) {
	case tableCheckKey:
		return c
	case callKey:
		return c.call
	}
	return c.Context.Value(key)
}

// Use must be called with each table before the operation changes any. An error refuses the whole request.
// It accepts a nil receiver.
func (c *TableCheck) Use(t *catalog.Table) error {
	if c == nil {
		return nil
	}
	if _, ok := t.Policies[""]; !ok && t.Member() == c.call.request.Caller.Member {
		return nil
	}
	c.once.Do(func() {
		var needs []Need
		if needs, c.err = c.needs(c.call.request.Body); c.err == nil {
			c.pending, c.err = c.call.guard.decideAll(c.call.request, needs)
		}
	})
	return c.err
}

// Refusal returns the error of any earlier call of Use. It accepts a nil receiver.
func (c *TableCheck) Refusal() error {
	if c == nil {
		return nil
	}
	return c.err
}

func (g *Guard) runWithTableCheck(ctx context.Context, r *awsjson.Request, dst []byte, operation awsjson.Operation, needs Permissions) ([]byte, error) {
	c := &TableCheck{Context: ctx, call: call{g, r}, needs: needs}
	out, err := operation(c, r, dst)
	if c.err != nil {
		return dst, c.err
	}
	return c.pending.apply(dst, out, err)
}
