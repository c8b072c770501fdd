package access

import (
	"context"
	"fmt"
	"strings"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// Permissions returns what a request needs. The first need names the resource in the audit log. A
// need without an Action is for the action that has the operation's name.
type Permissions = func(body []byte) ([]Need, error)

// Always returns the permissions of an operation whose requests all need the same.
func Always(first Need, more ...Need) Permissions {
	return func([]byte) ([]Need, error) { return append([]Need{first}, more...), nil }
}

// Operation is an API operation: its name, permissions and handler.
type Operation struct {
	target      string
	permissions Permissions
	handler     awsjson.Operation
	dataEvent   bool
	fallback    bool
	tableCheck  bool
	// inMember is nil unless member accounts can call the operation.
	inMember func(member string) Permissions
	across   bool
}

// Declare returns the operation with an X-Amz-Target.
func Declare(target string, permissions Permissions, handler awsjson.Operation) Operation {
	o := Operation{target: target, handler: handler}
	if permissions == nil { // refused by Validate
		return o
	}
	_, name, _ := strings.Cut(target, ".")
	o.permissions = func(body []byte) ([]Need, error) {
		needs, err := permissions(body)
		for i := range needs {
			if needs[i].Action == "" {
				needs[i].Action = name
			}
		}
		return needs, err
	}
	return o
}

// DynamoDB declares an operation of DynamoDB.
func DynamoDB(name string, permissions Permissions, handler awsjson.Operation) Operation {
	return Declare(awsjson.TargetPrefix+name, permissions, handler)
}

// requiredKey is the context key of a flag that Require sets.
type requiredKey struct{}

// Deferred declares an operation whose permissions depend on stored state, so that its handler has
// to call Require before it changes anything. The response of a handler that has not called it is
// replaced by an error for every caller, so that its first test fails.
func Deferred(target string, handler awsjson.Operation) Operation {
	none := func([]byte) ([]Need, error) { return nil, nil }
	return Declare(target, none, func(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
		required := false
		out, err := handler(context.WithValue(ctx, requiredKey{}, &required), r, dst)
		if err == nil && !required {
			return dst, fmt.Errorf("access: %s checked no permissions", target)
		}
		return out, err
	})
}

// AsDataEvent marks an operation that is audited only when it is refused, like those on items.
func (o Operation) AsDataEvent() Operation {
	o.dataEvent = true
	return o
}

// WithTableCheck marks an operation whose needs are all about tables and indexes, and whose handler makes the
// check that TableCheckOf returns.
func (o Operation) WithTableCheck() Operation {
	o.tableCheck = true
	return o
}

// AsFallback marks an operation that a later one with the same target may replace.
func (o Operation) AsFallback() Operation {
	o.fallback = true
	return o
}

// Operations is a list of operations.
type Operations []Operation

// Validate refuses an operation without permissions or a handler, and a repeated target.
func (ops Operations) Validate() error {
	seen := map[string]bool{}
	for _, o := range ops {
		switch {
		case o.permissions == nil || o.handler == nil:
			return fmt.Errorf("access: operation %q needs permissions and a handler", o.target)
		case seen[o.target]:
			return fmt.Errorf("access: operation %q is declared twice", o.target)
		}
		seen[o.target] = !o.fallback
	}
	return nil
}

// Targets returns the handlers, which are not guarded.
func (ops Operations) Targets() awsjson.Targets {
	return byTarget(ops, func(o Operation) awsjson.Operation { return o.handler })
}

// Needs returns the permissions.
func (ops Operations) Needs() Needs {
	return byTarget(ops, func(o Operation) Permissions { return o.permissions })
}

// Audited returns, by target, whether an operation is audited whatever its outcome.
func (ops Operations) Audited() map[string]bool {
	return byTarget(ops, func(o Operation) bool { return !o.dataEvent })
}

// TableChecks returns, by target, whether an operation is declared WithTableCheck.
func (ops Operations) TableChecks() map[string]bool {
	return byTarget(ops, func(o Operation) bool { return o.tableCheck })
}

func byTarget[T any](ops Operations, value func(Operation) T) map[string]T {
	all := make(map[string]T, len(ops))
	for _, o := range ops {
		all[o.target] = value(o)
	}
	return all
}
