package testkit

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/roundtabledb/roundtable/cmd/internal/faults"
)

// faultRoutes returns the routes that add and clear faults.
func faultRoutes(add func(context.Context, *Kit, faults.Rule) error, remove func(k *Kit, accessKey string)) map[string]route {
	return map[string]route{
		"inject-fault": {
			required: []string{"kind"}, optional: []string{"operation", "table", "count", "delay", "anyAccessKey"},
			serve: func(ctx context.Context, k *Kit, r request) error {
				r.fault.Delay, r.fault.AccessKey = r.delay, r.accessKey
				return add(ctx, k, r.fault)
			},
		},
		"clear-faults": {serve: func(_ context.Context, k *Kit, r request) error {
			remove(k, r.accessKey)
			return nil
		}},
	}
}

var kitFaultRoutes = faultRoutes(func(ctx context.Context, k *Kit, r faults.Rule) error { return k.InjectFault(ctx, r) }, (*Kit).ClearFaults)

// InjectFault adds a rule to the regions of its access key.
func (k *Kit) InjectFault(ctx context.Context, r faults.Rule) error {
	if err := r.Check(); err != nil { // before the key takes a deployment
		return badRequest("%v", err)
	}
	return k.one(ctx, r.AccessKey, func(_ context.Context, d *deployment) error { return addRule(d.faults, r) })
}

// ClearFaults removes the rules of an access key, or all if it is empty.
func (k *Kit) ClearFaults(accessKey string) {
	for _, d := range k.selected(accessKey) {
		d.faults.Clear(accessKey)
	}
}

func addRule(in *faults.Injector, r faults.Rule) error {
	if err := in.Add(r); err != nil {
		return badRequest("%v", err)
	}
	return nil
}

// ServeFaults returns a wrapper for the handler of a node that runs without a Kit. It adds GET /dev and the routes
// for faults.
func ServeFaults(in *faults.Injector, remoteOperators bool) func(http.Handler) http.Handler {
	c := controller{
		remoteOperators: remoteOperators,
		routes: faultRoutes(
			func(_ context.Context, _ *Kit, r faults.Rule) error { return addRule(in, r) },
			func(_ *Kit, accessKey string) { in.Clear(accessKey) }),
		state: func(accessKey string) any { return map[string]any{"faults": pendingFaults(in, accessKey)} },
	}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if isControl(r) {
				c.serve(w, r)
			} else {
				next.ServeHTTP(w, r)
			}
		})
	}
}

// PendingFault is a rule that has faults left.
type PendingFault struct {
	Kind      faults.Kind `json:"kind"`
	Operation string      `json:"operation,omitempty"`
	Table     string      `json:"table,omitempty"`
	Count     int         `json:"count,omitempty"`
	Delay     string      `json:"delay,omitempty"`
}

func pendingFaults(in *faults.Injector, accessKey string) []PendingFault {
	all := []PendingFault{}
	for _, r := range in.Pending(accessKey) {
		f := PendingFault{Kind: r.Kind, Operation: r.Operation, Table: r.Table, Count: r.Count}
		if r.Delay > 0 {
			f.Delay = r.Delay.String()
		}
		all = append(all, f)
	}
	return all
}

// positive is an int that is at least 1 in JSON, because 0 would mean the default.
type positive int

func (p *positive) UnmarshalJSON(text []byte) error {
	n := 1
	if err := json.Unmarshal(text, &n); err != nil || n < 1 {
		return errors.New("not a positive whole number")
	}
	if string(text) != "null" {
		*p = positive(n)
	}
	return nil
}
