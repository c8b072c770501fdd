package processtest

import (
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/backup/restore"
	"github.com/roundtabledb/roundtable/region/destination/kinesis"
	"github.com/roundtabledb/roundtable/region/destination/trigger"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl"
	"github.com/roundtabledb/roundtable/region/monitoring/history"
	"github.com/roundtabledb/roundtable/region/multiregion/failover"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// History returns the region's metric history. Without Config.MetricHistory, its methods return
// history.ErrDisabled.
func (n *Node) History() history.Reader { return service.Use[*history.Recorder](n.Env()) }

// Backups returns the backup service.
func (n *Node) Backups() *archiver.Service { return service.Use[*archiver.Service](n.Env()) }

// Restores returns the restore service.
func (n *Node) Restores() *restore.Service { return service.Use[*restore.Service](n.Env()) }

// RegionRestore returns the service that restores a lost region.
func (n *Node) RegionRestore() *regionrestore.Service {
	return service.Use[*regionrestore.Service](n.Env())
}

// Warehouses returns the service of zero-ETL integrations.
func (n *Node) Warehouses() *zeroetl.Service { return service.Use[*zeroetl.Service](n.Env()) }

// Triggers returns the service of event source mappings.
func (n *Node) Triggers() *trigger.Service { return service.Use[*trigger.Service](n.Env()) }

// Kinesis returns the service of Kinesis streaming destinations.
func (n *Node) Kinesis() *kinesis.Service { return service.Use[*kinesis.Service](n.Env()) }

// Watermarks returns how complete this node knows the region's replicas to be.
func (n *Node) Watermarks() []status.Watermark {
	return service.Use[*failover.Service](n.Env()).AllWatermarks()
}
