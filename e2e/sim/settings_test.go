package sim

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

// unsetSettings has the fields of process.Config that the workload "production settings" leaves zero, by reason.
var unsetSettings = map[string]string{
	"serve's default has the same effect": `MaxSkew CompareEvery IdleTimeout Node.AutoSplit Node.Throttling Node.ReplaceAfter Node.Leaders Node.Group
		Node.CheckpointEvery Node.SnapshotBandwidth Node.Integrity Node.Clock Node.LogBudgetBytes Node.Address AuditLogBytes`,
	"init does not set it": `ObjectStore Destinations Routing RoutingListen TakeoverAfter OperationsOnAPI RemoteOperators ConsoleRouting ConsoleURLs InPlaceOfLocal Origins Proxies
		Account AccountAliases InboundRemotes Profile Prompt IndexDelay PretendKeys Node.InMemory Node.SearchAwaitsWrites Node.HoldTable Node.Level Node.HoldVersion Node.Faults`,
	"it is set when a node opens": `API Node.Listener Node.Cluster Node.Lent Node.ServerOptions Node.JoinOnly Node.Requests Node.RequestTime Node.RequestsWait
		Node.Account Node.CheckBootstrap Node.BackgroundBudget Node.Home Node.Passed Node.ServingMemory Node.Expired Node.Hooks Node.Tracer Node.Logger
		Node.HoldExpiry Node.UnconfirmedSince Node.Quotas`,
	"only dev sets it":                              `EnforceIAM Interceptor WrapAPI Node.ExpiryLag Node.HashSeed Node.MaxDeletedTables`,
	"only a bug report shows it":                    `Settings SecretSettings`,
	"it only refuses a credentials file":            `IsExampleSecret`,
	"only scrapers use it":                          `MetricsTokenFile`,
	"only safe-to-stop uses it":                     `CheckNextStart`,
	"only the status shows it":                      `SecretFiles CAFile Warnings Node.Version`,
	"docs/design/testing/fault-testing.md lists it": `Operations OperationsTLS Node.Host Node.Background`,
}

// TestEverySettingIsSimulated fails for a new setting until it is simulated or listed with a reason.
func TestEverySettingIsSimulated(t *testing.T) {
	w := New(Options{Regions: 1, Partitions: 1, Dir: t.TempDir(), Log: &Log{}})
	s := &simulation{World: w, plan: Plan{Workloads: namesOf(productionSettings)}}
	if err := s.build(); err != nil {
		t.Fatal(err)
	}
	p := &Process{node: w.Regions[0].Nodes[0], ctx: t.Context(), dir: t.TempDir()}
	p.client = p.newClient()
	var listed []string
	for _, names := range unsetSettings {
		listed = append(listed, strings.Fields(names)...)
	}
	c := p.config()
	for prefix, v := range map[string]reflect.Value{"": reflect.ValueOf(c), "Node.": reflect.ValueOf(c.Node)} {
		for i := range v.NumField() {
			if name, unset := prefix+v.Type().Field(i).Name, v.Field(i).IsZero(); v.Type().Field(i).IsExported() && unset != slices.Contains(listed, name) {
				t.Errorf("%s must be either set by productionSettings or listed in unsetSettings; it is set: %t", name, !unset)
			}
		}
	}
}
