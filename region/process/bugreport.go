package process

import (
	"context"
	"log/slog"

	"github.com/roundtabledb/roundtable/region/admin/bugreport"
	"github.com/roundtabledb/roundtable/region/monitoring/nodestats"
	"github.com/roundtabledb/roundtable/region/service"
)

// RecordLog returns a logger for Config.Logger. Bug reports then also have the lines that the
// caller writes to it, and not only those of the process.
func RecordLog(logger *slog.Logger) *slog.Logger {
	logger, _ = bugreport.Record(logger)
	return logger
}

func (p *Process) bugReportFeature(env *service.Env) (service.Service, error) {
	c, history := &p.config, service.Use[*nodestats.History](env)
	_, log := bugreport.Record(c.Logger)
	return bugreport.Feature(bugreport.Sources{
		Version: c.Node.Version, Settings: c.Settings, SecretSettings: c.SecretSettings, Log: log,
		Status:  func(ctx context.Context) any { return p.Status(ctx) },
		Events:  func() any { return p.events.List() },
		Samples: func() any { return history.All() },
	})(env)
}
