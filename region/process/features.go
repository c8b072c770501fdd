package process

import (
	"github.com/roundtabledb/roundtable/cluster/gsi"
	"github.com/roundtabledb/roundtable/region/admin/status"
	"github.com/roundtabledb/roundtable/region/autoscaling"
	"github.com/roundtabledb/roundtable/region/backups"
	"github.com/roundtabledb/roundtable/region/cloudwatch"
	"github.com/roundtabledb/roundtable/region/control"
	"github.com/roundtabledb/roundtable/region/exports"
	"github.com/roundtabledb/roundtable/region/history"
	"github.com/roundtabledb/roundtable/region/imports"
	"github.com/roundtabledb/roundtable/region/insights"
	"github.com/roundtabledb/roundtable/region/integrations"
	"github.com/roundtabledb/roundtable/region/internal/destination"
	"github.com/roundtabledb/roundtable/region/internal/feature/accountid"
	"github.com/roundtabledb/roundtable/region/internal/feature/attributes"
	"github.com/roundtabledb/roundtable/region/internal/feature/background"
	"github.com/roundtabledb/roundtable/region/internal/feature/bulkput"
	"github.com/roundtabledb/roundtable/region/internal/feature/certificates"
	"github.com/roundtabledb/roundtable/region/internal/feature/consumers"
	"github.com/roundtabledb/roundtable/region/internal/feature/drill"
	"github.com/roundtabledb/roundtable/region/internal/feature/failover"
	"github.com/roundtabledb/roundtable/region/internal/feature/indexes"
	"github.com/roundtabledb/roundtable/region/internal/feature/inheritedtags"
	"github.com/roundtabledb/roundtable/region/internal/feature/jobs"
	"github.com/roundtabledb/roundtable/region/internal/feature/kafka"
	"github.com/roundtabledb/roundtable/region/internal/feature/nodemetrics"
	"github.com/roundtabledb/roundtable/region/internal/feature/objectstore"
	"github.com/roundtabledb/roundtable/region/internal/feature/outage"
	"github.com/roundtabledb/roundtable/region/internal/feature/overload"
	"github.com/roundtabledb/roundtable/region/internal/feature/production"
	"github.com/roundtabledb/roundtable/region/internal/feature/recovery"
	"github.com/roundtabledb/roundtable/region/internal/feature/replicationmetrics"
	"github.com/roundtabledb/roundtable/region/internal/feature/slowrequests"
	"github.com/roundtabledb/roundtable/region/internal/feature/tablemetrics"
	"github.com/roundtabledb/roundtable/region/internal/feature/tagcheck"
	"github.com/roundtabledb/roundtable/region/internal/feature/throttling"
	"github.com/roundtabledb/roundtable/region/internal/feature/traffic"
	"github.com/roundtabledb/roundtable/region/internal/feature/upgrade"
	"github.com/roundtabledb/roundtable/region/internal/feature/vectors"
	"github.com/roundtabledb/roundtable/region/internal/service"
	"github.com/roundtabledb/roundtable/region/kinesisdest"
	"github.com/roundtabledb/roundtable/region/kms"
	"github.com/roundtabledb/roundtable/region/lambda"
	"github.com/roundtabledb/roundtable/region/pipeline/backup"
	"github.com/roundtabledb/roundtable/region/pipeline/function"
	"github.com/roundtabledb/roundtable/region/pipeline/kinesis"
	"github.com/roundtabledb/roundtable/region/pipeline/regionrestore"
	"github.com/roundtabledb/roundtable/region/pipeline/restore"
	"github.com/roundtabledb/roundtable/region/pipeline/trigger"
	"github.com/roundtabledb/roundtable/region/pipeline/warehouse"
	"github.com/roundtabledb/roundtable/region/replicascaling"
)

// Destinations are the external systems that may receive the changes of tables. API callers select
// them by name, and never supply an address.
type Destinations struct {
	Warehouses warehouse.Config
	Functions  function.Config
	Kinesis    kinesis.Config
	Kafka      KafkaConfig
}

// Drivers lists the kinds of destination. Their order is that of the resources in a region's backup.
func (d Destinations) Drivers() []destination.Driver {
	return []destination.Driver{
		lambda.Driver(d.Functions),
		kinesisdest.Driver(d.Kinesis),
		kafka.Driver(d.Kafka),
		integrations.Driver(d.Warehouses),
	}
}

// features lists the features in start order. Each may use those before it.
func (p *Process) features() []service.Feature {
	c := &p.config
	all := []service.Feature{
		nodemetrics.Feature(c.Node.Version, p.Plain, p.certificateExpires),
		certificates.Feature(c.Node.Peers, c.Certificate, p.certificateTargets, p.dialTarget),
		p.stats.Feature,
		p.events.Feature,
		slowrequests.Feature,
		p.limitsFeature,
		replicationmetrics.Feature,
		p.startCheck.Feature,
		failover.Feature(c.Tuning.WatermarkInterval),
		traffic.Feature(p.verifier, c.Credentials),
		outage.Feature,
		attributes.Feature,
		inheritedtags.Feature,
		upgrade.Feature,
		background.Feature,
		production.Feature(p.productionSettings()),
		p.nextStartFeature,
		accountid.Feature(p.verifier),
		p.store.feature,

		jobs.Feature(c.Tuning.JobConcurrency, p.store.requests.Load),
		consumers.Feature,
		objectstore.Feature(c.ObjectStore),
		indexes.Feature(c.PartitionedIndexes, c.Tuning.Indexes),
		vectors.Feature,

		overload.Feature(c.AdmissionControl, overload.Machine{
			CPUs: c.Tuning.cpus(), Busy: c.Tuning.CPUBusy, Debt: c.Tuning.StorageDebt, MaxWait: c.Tuning.AdmissionWait,
		}, p.memoryShortage, p.connectionShortage),
		throttling.Feature(p.buckets),
		tablemetrics.Feature(p.collector, c.MetricHistory),
		cloudwatch.Feature,
		autoscaling.Feature,
		replicascaling.Feature(c.MetricHistory),
		insights.Feature,
		kmsFeature,

		backups.Feature,
		backups.HealthFeature,
		exports.Feature,
		imports.Feature,
		bulkput.Feature(jobStore{p.store}, p.buckets, &p.services.Observers),
	}
	for _, d := range c.Destinations.Drivers() {
		all = append(all, d.Feature)
	}
	return append(all,
		tagcheck.Feature,
		recovery.Feature,
		p.identitiesFeature,
		p.principals.Feature,
		drill.Feature,
		p.bugReportFeature,
	)
}

// kmsFeature cannot be in package kms, which service imports through control.
func kmsFeature(env *service.Env) (service.Service, error) {
	return service.Service{Operations: kms.New(service.Use[*control.Control](env).Keys()).Operations()}, nil
}

// Env returns what the process gives to its features.
func (p *Process) Env() *service.Env { return &p.env }

// Indexes returns the service of partitioned indexes.
func (p *Process) Indexes() *gsi.Service { return service.Use[*gsi.Service](&p.env) }

// History returns the region's metric history. Without Config.MetricHistory, its methods return
// history.ErrDisabled.
func (p *Process) History() history.Reader { return service.Use[*history.Recorder](&p.env) }

// Backups returns the backup service.
func (p *Process) Backups() *backup.Service { return service.Use[*backup.Service](&p.env) }

// Restores returns the restore service.
func (p *Process) Restores() *restore.Service { return service.Use[*restore.Service](&p.env) }

// RegionRestore returns the service that restores a lost region.
func (p *Process) RegionRestore() *regionrestore.Service {
	return service.Use[*regionrestore.Service](&p.env)
}

// Warehouses returns the service of zero-ETL integrations.
func (p *Process) Warehouses() *warehouse.Service { return service.Use[*warehouse.Service](&p.env) }

// Triggers returns the service of event source mappings.
func (p *Process) Triggers() *trigger.Service { return service.Use[*trigger.Service](&p.env) }

// Kinesis returns the service of Kinesis streaming destinations.
func (p *Process) Kinesis() *kinesis.Service { return service.Use[*kinesis.Service](&p.env) }

// Watermarks returns how complete this node knows the region's replicas to be.
func (p *Process) Watermarks() []status.Watermark {
	return service.Use[*failover.Service](&p.env).AllWatermarks()
}
