package process

import (
	"context"

	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/admin/bugreport"
	"github.com/roundtabledb/roundtable/region/admin/certificates"
	"github.com/roundtabledb/roundtable/region/admin/checklist"
	"github.com/roundtabledb/roundtable/region/admin/recovery"
	"github.com/roundtabledb/roundtable/region/admin/traffic"
	"github.com/roundtabledb/roundtable/region/admin/usagereport"
	"github.com/roundtabledb/roundtable/region/backup"
	"github.com/roundtabledb/roundtable/region/destination"
	"github.com/roundtabledb/roundtable/region/destination/kafka"
	"github.com/roundtabledb/roundtable/region/destination/kinesis"
	"github.com/roundtabledb/roundtable/region/destination/trigger"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl"
	"github.com/roundtabledb/roundtable/region/dynamodb/admission"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling"
	"github.com/roundtabledb/roundtable/region/dynamodb/indexes"
	"github.com/roundtabledb/roundtable/region/dynamodb/insights"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/dynamodb/throttle"
	"github.com/roundtabledb/roundtable/region/iam"
	"github.com/roundtabledb/roundtable/region/iam/accounts"
	"github.com/roundtabledb/roundtable/region/iam/principals"
	"github.com/roundtabledb/roundtable/region/monitoring/cloudwatch"
	"github.com/roundtabledb/roundtable/region/monitoring/nodemetrics"
	"github.com/roundtabledb/roundtable/region/monitoring/nodestats"
	"github.com/roundtabledb/roundtable/region/monitoring/telemetry"
	"github.com/roundtabledb/roundtable/region/multiregion"
	"github.com/roundtabledb/roundtable/region/multiregion/failover"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/jobs"
	"github.com/roundtabledb/roundtable/region/transfer/bulkput"
	"github.com/roundtabledb/roundtable/region/transfer/exports"
	"github.com/roundtabledb/roundtable/region/transfer/imports"
)

// Destinations are the external systems that may receive the changes of tables. API callers select
// them by name, and never supply an address.
//
// This is the only list of the kinds of destination. Its order is that of the resources in a region's backup.
type Destinations struct {
	Functions  trigger.Config
	Kinesis    kinesis.Config
	Kafka      kafka.Config
	Warehouses zeroetl.Config
}

// Drivers returns the driver of each field.
func (d *Destinations) Drivers() []destination.Driver { return destination.Drivers(d) }

// features lists the features in start order. Each may use those before it.
func (p *Process) features() []service.Feature {
	c := &p.config
	all := []service.Feature{
		nodemetrics.Feature(c.Node.Version, p.Plain, p.certificateExpires),
		certificates.Feature(c.Node.Peers, c.Certificate, p.certificateTargets, p.dialTarget),
		p.stats.Feature,
		p.events.Feature,
		telemetry.SlowRequestsFeature,
		p.limitsFeature,
		multiregion.MetricsFeature,
		p.startCheck.Feature,
		failover.Feature(failover.Options{
			WatermarkInterval: c.Tuning.WatermarkInterval, Endpoint: c.Routing != nil || c.RoutingListen != "", TakeoverAfter: c.TakeoverAfter,
		}),
		traffic.Feature(p.verifier, c.Credentials, traffic.API{Listener: c.API, Advertised: c.Node.Address, TLS: c.Certificate.Clients()}),
		failover.OutageFeature,
		multiregion.AttributesFeature,
		multiregion.InheritedTagsFeature,
		admin.UpgradeFeature,
		admin.BackgroundFeature,
		checklist.Feature(p.productionSettings()),
		admin.NextStartFeature(c.CheckNextStart),
		principals.AccountFeature(p.verifier),
		p.store.feature,

		jobs.Feature(c.Tuning.JobConcurrency, p.store.requests.Load),
		jobs.ConsumersFeature,
		backup.ObjectStoreFeature(c.ObjectStore),
		indexes.PartitionedFeature(c.PartitionedIndexes, c.Tuning.Indexes),
		indexes.VectorFeature,

		admission.Feature(c.AdmissionControl, admission.Machine{
			CPUs: c.Tuning.cpus(), Busy: c.Tuning.CPUBusy, Debt: c.Tuning.StorageDebt, MaxWait: c.Tuning.AdmissionWait,
		}, p.memoryShortage, p.connectionShortage),
		throttle.Feature(p.buckets),
		p.quotas.Feature,
		telemetry.TableMetricsFeature(p.collector, c.MetricHistory),
		cloudwatch.Feature,
		autoscaling.Feature,
		autoscaling.ReplicaFeature(c.MetricHistory),
		insights.Feature,
		tables.KMSFeature,

		backup.Feature,
		backup.HealthFeature,
		usagereport.Feature(c.MetricHistory),
		backup.PlansFeature,
		exports.Feature,
		imports.Feature,
		bulkput.Feature(jobStore{p.store}, p.buckets, &p.services.Observers),
	}
	for _, d := range c.Destinations.Drivers() {
		all = append(all, d.Feature)
	}
	return append(all,
		checklist.TagFeature,
		recovery.Feature,
		iam.Feature(iam.Options{StoreName: c.IdentityStore, Verifier: p.verifier, FilesAgree: p.credentialsAgree}),
		p.principals.Feature,
		accounts.Feature,
		backup.DrillFeature,
		bugreport.Feature(p.bugReportSources()),
	)
}

// Env returns what the process gives to its features.
func (p *Process) Env() *service.Env { return &p.env }

func (p *Process) productionSettings() checklist.Settings {
	c := &p.config
	s := checklist.Settings{
		Credentials: p.verifier, IsRefused: c.IsExampleSecret, SecretFiles: c.SecretFiles, CAFile: c.CAFile, Warnings: c.Warnings,
		PeerTLS: c.Node.Peers != nil, PeerTLSOnly: c.Node.Peers.Secure(),
		APITLS: c.Certificate != nil, PlainOperations: c.Operations != nil && !c.OperationsTLS,
		ObjectStore: c.ObjectStore.URL != "" || c.ObjectStore.Backend != nil, AuditLog: c.AuditLog != "",
	}
	if p.audit != nil {
		s.AuditFailure = p.audit.Failure
	}
	if c.Node.Gossip != nil {
		s.GossipKey, s.SecondaryGossipKey = string(c.Node.Gossip.Key), string(c.Node.Gossip.SecondaryKey)
		s.PlaintextGossip = c.Node.Gossip.AcceptPlaintext
	}
	return s
}

func (p *Process) bugReportSources() bugreport.Sources {
	c := &p.config
	_, log := bugreport.Record(c.Logger)
	return bugreport.Sources{
		Version: c.Node.Version, Settings: c.Settings, SecretSettings: c.SecretSettings, Log: log,
		Status:  func(ctx context.Context) any { return p.Status(ctx) },
		Events:  func() any { return p.events.List() },
		Samples: func() any { return service.Use[*nodestats.History](&p.env).All() },
	}
}
