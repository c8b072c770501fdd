package kinesis

import (
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/region/destination"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// Driver returns the driver of Kinesis streaming destinations. Its feature exports the *Service.
func (c *Config) Driver() destination.Driver {
	return destination.Driver{
		Name: "kinesis", Feature: feature(*c), Flags: c.flags(), Check: c.Check,
		Settings: func() map[string][]string {
			return map[string][]string{
				"kinesis-endpoint": {fmt.Sprint(c.Endpoint != "")}, "kinesis-unordered": {fmt.Sprint(c.Unordered)}, "kinesis-streams": c.Streams,
			}
		},
		Alert: func(_ status.Destination, a *destination.Alert) { a.MaxLag, a.Remedy = 5*time.Minute, "" },
		State: func(d status.Destination) string {
			if d.Failing {
				return destination.FailingSeeLogs
			}
			return ""
		},
	}
}

func feature(c Config) service.Feature {
	return func(env *service.Env) (service.Service, error) {
		s, err := New(*env, c)
		if err != nil {
			return service.Service{}, err
		}
		hooks := s.Hooks()
		a := &api{service: s, tables: service.Use[*tables.Control](env)}
		hooks.Operations, hooks.Metrics, hooks.Close = a.Operations(), s.Observe(), s.Close
		hooks.Exports = []any{s, restoreKind(env)}
		return hooks, nil
	}
}
