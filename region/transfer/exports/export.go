package exports

import (
	"errors"
	"time"

	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/transfer/format"
)

// DynamoDB's limits.
const (
	// MaxActive limits a region's unfinished exports.
	MaxActive = 300
	// minPeriod and maxPeriod bound the period of an incremental export.
	minPeriod, maxPeriod = 15 * time.Minute, 24 * time.Hour

	tokenLifetime = 8 * time.Hour
	retention     = 90 * 24 * time.Hour
)

const jobKind = "export"

var errNotFound = errors.New("export not found")

// Request is what a client asks for. Requests are equal if their JSON is.
type Request struct {
	Table       string `json:"table"`
	TableARN    string `json:"tableArn"`
	ClientToken string `json:"clientToken,omitempty"`

	Bucket      string `json:"bucket"`
	BucketOwner string `json:"bucketOwner,omitempty"`
	Prefix      string `json:"prefix,omitempty"`
	// SSEAlgorithm is empty for the bucket's default encryption.
	SSEAlgorithm string        `json:"sseAlgorithm,omitempty"`
	KMSKeyID     string        `json:"kmsKeyId,omitempty"`
	Format       format.Format `json:"format"`
	// Type is the ExportType parameter, which is only shown.
	Type string `json:"type,omitempty"`

	// Time is that of a full export, or the exclusive end of an incremental one. Nil means now.
	Time        *time.Time   `json:"time,omitempty"`
	Incremental *Incremental `json:"incremental,omitempty"`
	Filter      *Filter      `json:"filter,omitempty"`
}

// Incremental selects the changes from a time on, including that time.
type Incremental struct {
	From time.Time `json:"from"`
	View View      `json:"view"`
}

// View is DynamoDB's ExportViewType.
type View string

// The views of an incremental export.
const (
	NewImage        View = "NEW_IMAGE"
	NewAndOldImages View = "NEW_AND_OLD_IMAGES"
)

// Export describes an export that has started.
type Export struct {
	// ID is the last part of the ARN.
	ID      string    `json:"id"`
	Request Request   `json:"request"`
	TableID string    `json:"tableId"`
	Started time.Time `json:"started"`
	// Time is Request.Time or its default.
	Time time.Time `json:"time"`
	// Outcome is nil while the export is in progress.
	Outcome *Outcome `json:"outcome,omitempty"`
}

// Outcome is how an export ended. FailureCode is empty if it completed.
type Outcome struct {
	Ended time.Time `json:"ended"`
	Items int64     `json:"items,omitempty"`
	// Bytes is the size of the items that were read, before any filter.
	Bytes          int64  `json:"bytes,omitempty"`
	FailureCode    string `json:"failureCode,omitempty"`
	FailureMessage string `json:"failureMessage,omitempty"`
}

// ARN returns the export's ARN.
func (e *Export) ARN() string { return e.Request.TableARN + "/export/" + e.ID }

// ManifestKey returns the key of the summary manifest.
func (e *Export) ManifestKey() string { return e.key(format.SummaryName) }

// keyPrefix returns the start of all keys that an export with the S3Prefix writes.
func keyPrefix(prefix string) string { return format.ExportDir(prefix, "") + "/" }

func (e *Export) key(name string) string {
	return format.ExportDir(e.Request.Prefix, e.ID) + "/" + name
}

func (e *Export) jobID() string { return jobKind + "-" + e.ID }

// Service runs a region's exports. Its methods work on every node.
type Service struct {
	env     service.Env
	tables  *tables.Control
	backups *archiver.Service
}

func (s *Service) now() time.Time { return s.env.Node().Now() }
