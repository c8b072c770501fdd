package access

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/awsjson"
)

// Permissions returns what a request needs. The first need names the resource in the audit log. A
// need without an Action is for the action that has the operation's name.
type Permissions = func(body []byte) ([]Need, error)

// Always returns the permissions of an operation whose requests all need the same.
func Always(needs ...Need) Permissions {
	return func([]byte) ([]Need, error) { return slices.Clone(needs), nil }
}

// Operation is an API operation: its name, permissions and handler.
type Operation struct {
	target      string
	permissions Permissions
	handler     awsjson.Operation
	dataEvent   bool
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
// to call Require. A handler that does not call it fails for every caller, and so in its first test.
func Deferred(target string, handler awsjson.Operation) Operation {
	return Declare(target, Always(), func(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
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

// Operations is a list of operations. Of two with the same target, the later one counts.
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
		seen[o.target] = true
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

func byTarget[T any](ops Operations, value func(Operation) T) map[string]T {
	all := make(map[string]T, len(ops))
	for _, o := range ops {
		all[o.target] = value(o)
	}
	return all
}
