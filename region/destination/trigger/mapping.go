package trigger

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/storage/schema"
)

// The errors of a Service wrap one of these, or else are failures of the cluster. The text of an
// error is meant for the caller and does not repeat its kind.
var (
	// ErrInvalid is a bad parameter, including a stream or function that does not exist.
	ErrInvalid = errors.New("invalid parameter")
	// ErrNotFound means that no mapping has the UUID.
	ErrNotFound = errors.New("event source mapping not found")
	// ErrExists means that the stream already has a mapping to the function.
	ErrExists = errors.New("event source mapping exists")
	// ErrInUse means that the mapping is being created or deleted.
	ErrInUse = errors.New("event source mapping in use")
	// ErrLimit means that the region or the table has too many mappings.
	ErrLimit = errors.New("too many event source mappings")
)

type kindError struct {
	kind error
	text string
}

func (e kindError) Error() string { return e.text }
func (e kindError) Unwrap() error { return e.kind }

func errorf(kind error, format string, args ...any) error {
	return kindError{kind, fmt.Sprintf(format, args...)}
}

// State is the state of a mapping, in Lambda's words.
type State string

// The states of a mapping. Updates take effect without an intermediate state.
const (
	Creating State = "Creating"
	Enabled  State = "Enabled"
	Disabled State = "Disabled"
	Deleting State = "Deleting"
)

// StartingPosition says where in the stream a new mapping begins.
type StartingPosition string

// The starting positions of DynamoDB streams.
const (
	TrimHorizon StartingPosition = "TRIM_HORIZON"
	Latest      StartingPosition = "LATEST"
)

// Unlimited is the default of MaximumRetryAttempts and MaximumRecordAgeInSeconds.
const Unlimited = -1

// Settings are the parts of a mapping that can be updated. Names and ranges are Lambda's.
type Settings struct {
	// Function is a name or an ARN. It is passed to the function client as it is, and two mappings
	// have the same function if these strings are equal.
	Function                       string `json:"Function"`
	Enabled                        bool   `json:"Enabled"`
	BatchSize                      int    `json:"BatchSize"`
	MaximumBatchingWindowInSeconds int    `json:"MaximumBatchingWindowInSeconds"`
	ParallelizationFactor          int    `json:"ParallelizationFactor"`
	MaximumRetryAttempts           int    `json:"MaximumRetryAttempts"`
	MaximumRecordAgeInSeconds      int    `json:"MaximumRecordAgeInSeconds"`
	BisectBatchOnFunctionError     bool   `json:"BisectBatchOnFunctionError"`
	// ReportBatchItemFailures is the only value of FunctionResponseTypes.
	ReportBatchItemFailures bool `json:"ReportBatchItemFailures"`
	// Filters are the patterns of FilterCriteria.
	Filters []string `json:"Filters"`
	// OnFailure is an S3 ARN, arn:aws:s3:::bucket or arn:aws:s3:::bucket/prefix, or empty.
	OnFailure string            `json:"OnFailure"`
	Tags      map[string]string `json:"Tags"`
}

// Change sets the Settings whose fields are not nil. An empty Filters or OnFailure removes the setting.
type Change struct {
	Function                       *string
	Enabled                        *bool
	BatchSize                      *int
	MaximumBatchingWindowInSeconds *int
	ParallelizationFactor          *int
	MaximumRetryAttempts           *int
	MaximumRecordAgeInSeconds      *int
	BisectBatchOnFunctionError     *bool
	ReportBatchItemFailures        *bool
	Filters                        *[]string
	OnFailure                      *string
	// RemoveTags is applied before SetTags.
	SetTags    map[string]string
	RemoveTags []string
	// TumblingWindowInSeconds is refused unless it is 0.
	TumblingWindowInSeconds *int
	// Check, if set, can refuse an Update. It gets the mapping that is about to be changed, and is
	// called again after a conflict.
	Check func(Mapping) error `json:"-"`
}

// CreateRequest describes a new mapping. Change.Function is required; other settings have Lambda's defaults.
type CreateRequest struct {
	// Member is the stream's account, or empty for the management account.
	Member           string
	EventSourceARN   string
	StartingPosition StartingPosition
	Change
}

// Mapping is an event source mapping.
type Mapping struct {
	UUID             string
	EventSourceARN   string
	StartingPosition StartingPosition
	Settings
	State                 State
	StateTransitionReason string
	LastModified          time.Time
	// LastProcessingResult is "No records processed", "OK", or "PROBLEM: " and a reason.
	LastProcessingResult string `json:"-"`
	// Member is the account of the mapping and its table, or empty for the management account.
	Member string `json:"-"`
}

// source returns the catalog's name of the mapping's table, and the label of its stream.
func (m *Mapping) source() (table, label string) {
	_, path, _ := strings.Cut(m.EventSourceARN, ":table/")
	table, label, _ = strings.Cut(path, "/stream/")
	return schema.QualifiedName(m.Member, table), label
}

// ListRequest selects mappings, in order of UUID. The zero value selects all.
type ListRequest struct {
	// Member, if set, selects the mappings of one account.
	Member                   *string
	EventSourceARN, Function string
	// After is the UUID that the previous page ended with.
	After string
	// Limit is the size of a page, if positive.
	Limit int
}

// Status is the progress of a mapping over all shards.
type Status struct {
	Shards int
	// Lag is the age of the oldest record that has not been handled.
	Lag time.Duration
	// BacklogRecords and BacklogBytes count the records that have not been handled. The bytes are an estimate.
	BacklogRecords uint64
	BacklogBytes   int64
	// LostRecords were deleted from the stream before the mapping had handled them.
	LostRecords uint64
	// DiscardedRecords were given up after their retries or their maximum age.
	DiscardedRecords uint64
	// LastError is the latest failure in a shard that has not succeeded since.
	LastError     string
	LastErrorTime time.Time
}

var defaults = Settings{
	Enabled: true, BatchSize: 100, ParallelizationFactor: 1, MaximumRetryAttempts: Unlimited, MaximumRecordAgeInSeconds: Unlimited,
}

const (
	maxParallelization = 10
	maxTags            = 50
)

// apply returns the settings after a change, if they are within Lambda's ranges.
func (c Change) apply(s Settings) (Settings, error) {
	set(&s.Function, c.Function)
	set(&s.Enabled, c.Enabled)
	set(&s.BatchSize, c.BatchSize)
	set(&s.MaximumBatchingWindowInSeconds, c.MaximumBatchingWindowInSeconds)
	set(&s.ParallelizationFactor, c.ParallelizationFactor)
	set(&s.MaximumRetryAttempts, c.MaximumRetryAttempts)
	set(&s.MaximumRecordAgeInSeconds, c.MaximumRecordAgeInSeconds)
	set(&s.BisectBatchOnFunctionError, c.BisectBatchOnFunctionError)
	set(&s.ReportBatchItemFailures, c.ReportBatchItemFailures)
	set(&s.Filters, c.Filters)
	set(&s.OnFailure, c.OnFailure)
	tags := map[string]string{}
	maps.Copy(tags, s.Tags)
	for _, key := range c.RemoveTags {
		delete(tags, key)
	}
	maps.Copy(tags, c.SetTags)
	s.Tags = tags
	for _, r := range []struct {
		name          string
		value, lo, hi int
	}{
		{"BatchSize", s.BatchSize, 1, 10_000},
		{"MaximumBatchingWindowInSeconds", s.MaximumBatchingWindowInSeconds, 0, 300},
		{"ParallelizationFactor", s.ParallelizationFactor, 1, maxParallelization},
		{"MaximumRetryAttempts", s.MaximumRetryAttempts, Unlimited, 10_000},
	} {
		if r.value < r.lo || r.value > r.hi {
			return s, errorf(ErrInvalid, "%s must be between %d and %d, not %d", r.name, r.lo, r.hi, r.value)
		}
	}
	switch age := s.MaximumRecordAgeInSeconds; {
	case age != Unlimited && (age < 60 || age > 604_800):
		return s, errorf(ErrInvalid, "MaximumRecordAgeInSeconds must be -1 or between 60 and 604800, not %d", age)
	case len(s.Tags) > maxTags:
		return s, errorf(ErrInvalid, "An event source mapping can have at most %d tags", maxTags)
	case s.Function == "":
		return s, errorf(ErrInvalid, "FunctionName is required")
	case c.TumblingWindowInSeconds != nil && *c.TumblingWindowInSeconds != 0:
		return s, errorf(ErrInvalid, "TumblingWindowInSeconds is not supported")
	}
	return s, nil
}

func set[T any](field, value *T) {
	if value != nil {
		*field = *value
	}
}
