package kafka

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/destination"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
	"github.com/roundtabledb/roundtable/region/service/problem"
	"github.com/roundtabledb/roundtable/region/service/status"
)

const (
	// requestTimeout is also how long a deletion waits for the backlog.
	requestTimeout = 50 * time.Second
	// slowDeletion is when that wait becomes a problem.
	slowDeletion = 30 * time.Second
)

var (
	codeTopicMissing    = problem.Define("kafka_topic_missing", "develop/kafka.md#failures", "Create the topic. Changes are kept until the backlog overflows.")
	codeLoginRefused    = problem.Define("kafka_login_refused", "develop/kafka.md#failures", "Correct the password, the certificate or the ACLs. Changes are kept until the backlog overflows.")
	codeRecordTooLarge  = problem.Define("kafka_record_too_large", "develop/kafka.md#oversized-records", "Raise the topic's max.message.bytes, or run roundtable kafka skip. Changes are kept until the backlog overflows.")
	codeDeletionWaiting = problem.Define("kafka_deletion_waiting", "develop/kafka.md#delete", "Repair the destination if it is failing, or run roundtable kafka delete --discard-backlog.")
	codeGap             = problem.Define("kafka_gap", "develop/kafka.md#failures", "Create the destination again with --existing-items and an empty topic.")
)

// Driver returns the driver of Kafka destinations.
func (c *Config) Driver() destination.Driver {
	return destination.Driver{
		Name: consumerKind, Feature: feature(*c), Flags: c.flags(), Check: c.Check,
		Settings: func() map[string][]string { return map[string][]string{"kafka-cluster": c.Names()} },
		Alert: func(d status.Destination, a *destination.Alert) {
			a.Subject.Resource, a.MaxLag, a.Remedy = d.Name, 5*time.Minute, ""
		},
		State: func(d status.Destination) string {
			switch {
			case d.Failing:
				return destination.FailingSeeLogs
			case d.Loading:
				return fmt.Sprintf("sending existing items: %d%%", int(100*d.Progress))
			}
			return ""
		},
	}
}

func feature(c Config) service.Feature {
	return func(env *service.Env) (service.Service, error) {
		s, err := newService(*env, c)
		if err != nil {
			return service.Service{}, err
		}
		hooks := s.manager.Hooks()
		hooks.Routes, hooks.Problems, hooks.Metrics = s.routes(arn.Format(opsguard.Service, env.Region, env.Account, "")), s.problems, s.observe()
		hooks.Exports = []any{restoreKind(env)}
		hooks.Run = func(ctx context.Context) {
			var watcher sync.WaitGroup
			watcher.Go(func() { s.watchLoads(ctx) })
			s.manager.Run(ctx)
			watcher.Wait()
		}
		return hooks, nil
	}
}

// routes take their arguments as query parameters, which the audit log records.
func (s *Service) routes(prefix string) []opsguard.Route {
	all := func(*http.Request) string { return prefix + "cluster" }
	one := func(r *http.Request) string { return prefix + "kafka-destination/" + r.PathValue("name") }
	declare := func(pattern, action string, resource func(*http.Request) string, serve opsguard.Func) opsguard.Route {
		return opsguard.Route{Pattern: pattern, Class: opsguard.Operator, Action: action, Resource: resource, Handler: opsguard.JSON(requestTimeout, http.StatusBadRequest, serve)}
	}
	return []opsguard.Route{
		declare("GET /kafka", "ListKafkaDestinations", all, func(ctx context.Context, _ *http.Request) (any, error) {
			return s.List(ctx)
		}),
		declare("GET /kafka/{name}", "DescribeKafkaDestination", one, func(ctx context.Context, r *http.Request) (any, error) {
			return s.Describe(ctx, r.PathValue("name"))
		}),
		declare("POST /kafka/{name}/create", "CreateKafkaDestination", one, func(ctx context.Context, r *http.Request) (any, error) {
			q := r.URL.Query()
			existing, err := boolParameter(r, "existing-items")
			if err != nil {
				return nil, err
			}
			return s.Create(ctx, Request{
				Name: r.PathValue("name"), Table: q.Get("source"), Cluster: q.Get("to"), Topic: q.Get("topic"), ExistingItems: existing,
			}, func(t *catalog.Table) error {
				return destination.AuthorizeRead(ctx, s.env.Region, t, " (a Kafka destination receives all items of the table)")
			})
		}),
		declare("POST /kafka/{name}/delete", "DeleteKafkaDestination", one, func(ctx context.Context, r *http.Request) (any, error) {
			switch discard, err := boolParameter(r, "discard-backlog"); {
			case err != nil:
				return nil, err
			case discard:
				return s.Discard(ctx, r.PathValue("name"))
			}
			return s.Delete(ctx, r.PathValue("name"))
		}),
		declare("POST /kafka/{name}/skip", "SkipKafkaRecords", one, func(ctx context.Context, r *http.Request) (any, error) {
			all, err := boolParameter(r, "all")
			if err != nil {
				return nil, err
			}
			return s.Skip(ctx, r.PathValue("name"), r.URL.Query().Get("record"), all)
		}),
	}
}

func boolParameter(r *http.Request, name string) (bool, error) {
	value := r.URL.Query().Get(name)
	if value != "" && value != "true" && value != "false" {
		return false, invalid("%s must be true or false", name)
	}
	return value == "true", nil
}

func (s *Service) describeRow(status destination.Status, row *status.Destination) bool {
	d := byID(status.Table, status.ID)
	if row.Name, row.Loading = d.Name, d.Loading; d.Loading {
		row.Progress = (*s.progress.Load())[d.ID]
	}
	return true
}

func (s *Service) problems(l *problem.List) {
	now := s.env.Node().Now()
	for _, status := range s.manager.Statuses() {
		t, d, err := status.Table, byID(status.Table, status.ID), status.Err
		at := problem.Subject{Kind: consumerKind, Resource: d.Name}
		switch record, oversized := errors.AsType[oversizedError](err); {
		case oversized:
			l.Add(codeRecordTooLarge, at, "Kafka destination %s has stopped: %v", d.Name, record).Remedy(record.remedy(d.Name)).Tables(t.Name)
		case errors.Is(err, errTopicMissing):
			l.Add(codeTopicMissing, at, "topic %s of Kafka destination %s does not exist", d.Topic, d.Name).Tables(t.Name)
		case errors.Is(err, errRefused):
			l.Add(codeLoginRefused, at, "Kafka cluster %s refuses destination %s", d.Cluster, d.Name).Detail(err.Error()).Tables(t.Name)
		}
		if s.env.Node().Catalog().State().Past[t.ID] != nil {
			l.Add(codeDeletionWaiting, at, "deleted table %s keeps its disk space until Kafka destination %s has sent its backlog", t.Name, d.Name)
		} else if d.Status == catalog.KinesisDisabling && now.Sub(time.UnixMilli(d.RequestedMillis)) > slowDeletion {
			l.Add(codeDeletionWaiting, at, "the deletion of Kafka destination %s waits for its backlog", d.Name).Tables(t.Name)
		}
		if d.Gap.Reason != "" && now.Sub(time.UnixMilli(d.Gap.UntilMillis)) <= destination.GapReported {
			l.Add(codeGap, at, "Kafka destination %s may have missed changes", d.Name).Detail(destination.DescribeGap(d.Gap)).Tables(t.Name)
		}
	}
}

func (s *Service) observe() *metrics.Set {
	m := metrics.NewSet(s.env.Meters, "kafka")
	lag := m.FloatGauge("roundtable.kafka.lag", "s", "Age of the oldest change that this node is trying to send to Kafka.")
	sent := m.IntCounter("roundtable.kafka.sent", "{record}", "Records that this node has committed to Kafka topics, including existing items.")
	existing := m.IntCounter("roundtable.kafka.existing.items", "{item}", "Existing items that this node has processed for new Kafka destinations.")
	skipped := m.IntCounter("roundtable.kafka.skipped", "{record}", "Records that were too large for their Kafka topic and were left out.")
	gaps := m.IntCounter("roundtable.kafka.gaps", "{gap}", "Periods of which changes may be missing in a Kafka topic. Normally 0.")
	return m.OnScrape(func(_ context.Context, o metric.Observer) {
		o.ObserveFloat64(lag, s.manager.Lag().Seconds())
		o.ObserveInt64(sent, s.sent.Load())
		o.ObserveInt64(existing, s.existing.Load())
		o.ObserveInt64(skipped, s.skipped.Load())
		o.ObserveInt64(gaps, s.manager.Gaps())
	})
}
