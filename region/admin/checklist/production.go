package checklist

import (
	"context"
	"errors"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/service"
)

var method = rpc.Method[rpc.None, []Finding]{Number: transport.ProductionCheck, Lane: transport.Client}

// maxWaiting bounds the requests of other nodes that wait for a slow file system.
const maxWaiting = 16

// Finding is an item of the checklist that is not met.
type Finding struct {
	// Check identifies the item. It is stable, unlike the texts.
	Check string `json:"check"`
	// Nodes are those with the problem. It is empty for a problem of the region or of a table.
	Nodes   []cluster.NodeID `json:"nodes,omitempty"`
	Problem string           `json:"problem"`
	Remedy  string           `json:"remedy"`
}

// Report is the result for a region.
type Report struct {
	Findings []Finding `json:"findings"`
	// Checked are the nodes that have responded. Unchecked are those that are down, or run a release
	// without this check.
	Checked   []cluster.NodeID `json:"checked"`
	Unchecked []cluster.NodeID `json:"unchecked"`
}

// Feature serves GET /production, and logs the node's exposed secrets when it starts.
func Feature(s Settings) service.Feature {
	return func(env *service.Env) (service.Service, error) {
		for _, f := range s.exposedSecrets() {
			env.Logger.Warn("a secret is not protected", "problem", f.Problem, "remedy", f.Remedy)
		}
		// The check looks at files, which may block.
		check := func() []Finding { return s.check(env.Node().Encryption() != "") }
		requests := make(chan rpc.Reply[[]Finding], maxWaiting)
		method.Handle(env.Node().Transport(), func(_ cluster.NodeID, _ cluster.GroupID, _ rpc.None, reply rpc.Reply[[]Finding]) {
			select {
			case requests <- reply:
			default:
				reply(nil, errors.New("too many requests are waiting"))
			}
		})
		route := service.GatherRoute(env, "GET /production", "CheckProduction", method, check, func(reports []rpc.Result[[]Finding], silent []cluster.NodeID) any {
			r := merge(reports, silent)
			r.Findings = append(r.Findings, checkRegion(env.Node().Catalog().State(), env.Region)...)
			return r
		})
		run := func(ctx context.Context) {
			for {
				select {
				case reply := <-requests:
					reply(check(), nil)
				case <-ctx.Done():
					return
				}
			}
		}
		return service.Service{Routes: []opsguard.Route{route}, Run: run, Problems: s.problems}, nil
	}
}

// merge lists a problem that several nodes have once.
func merge(reports []rpc.Result[[]Finding], silent []cluster.NodeID) Report {
	r := Report{Findings: []Finding{}, Unchecked: silent}
	for _, report := range reports {
		r.Checked = append(r.Checked, report.Node)
		for _, f := range report.Value {
			i := slices.IndexFunc(r.Findings, func(other Finding) bool { return other.Check == f.Check && other.Problem == f.Problem })
			if i < 0 {
				i, r.Findings = len(r.Findings), append(r.Findings, f)
			}
			r.Findings[i].Nodes = append(r.Findings[i].Nodes, report.Node)
		}
	}
	return r
}

type findings []Finding

func (f *findings) addIf(found bool, check, problem, remedy string) {
	if found {
		*f = append(*f, Finding{Check: check, Problem: problem, Remedy: remedy})
	}
}
