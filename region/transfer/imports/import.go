package imports

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/backup/restore"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/transfer/format"
	"github.com/roundtabledb/roundtable/region/transfer/ingest"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// maxActive is DynamoDB's limit of imports in progress.
const maxActive = 50

const jobKind = "import"

var errNotFound = errors.New("import not found")

// Source is the objects to import. Prefix is plain text, not a folder.
type Source struct {
	Bucket string `json:"bucket"`
	Prefix string `json:"prefix,omitempty"`
	Owner  string `json:"owner,omitempty"`
}

// Request describes an import. It is stored as JSON.
type Request struct {
	Table       schema.Table       `json:"table"`
	Source      Source             `json:"source"`
	Format      format.Format      `json:"format"`
	Compression format.Compression `json:"compression"`
	// Delimiter and Header are optional, and for CSV only.
	Delimiter string   `json:"delimiter,omitempty"`
	Header    []string `json:"header,omitempty"`

	ClientToken string `json:"clientToken,omitempty"`
	// Parameters is the client's own description of Table.
	Parameters json.RawMessage `json:"parameters,omitempty"`
}

// ReadOptions is how the request's objects are read.
func (r Request) ReadOptions() format.Options {
	o := format.Options{Format: r.Format, Compression: r.Compression, Header: r.Header, Attributes: r.Table.Attributes}
	o.Keys = append(o.Keys, r.Table.Partition)
	if r.Table.Sort != nil {
		o.Keys = append(o.Keys, *r.Table.Sort)
	}
	if r.Delimiter != "" {
		o.Delimiter = r.Delimiter[0]
	}
	return o
}

// spec is the job's Spec.
type spec struct {
	Request
	// MemoryBytes is fixed at the start, so that every node accepts the same items.
	MemoryBytes int64 `json:"memoryBytes"`
}

func (sp spec) encode() ([]byte, error) {
	var data bytes.Buffer
	encoder := json.NewEncoder(&data)
	encoder.SetEscapeHTML(false) // each <, > and & would take six bytes
	if err := encoder.Encode(sp); err != nil {
		return nil, err
	}
	if data.Len() > job.MaxDataBytes {
		return nil, storage.Validationf("Invalid Request: HeaderList and TableCreationParameters are too large: "+
			"the import's description has %d bytes, and the limit is %d", data.Len(), job.MaxDataBytes)
	}
	return data.Bytes(), nil
}

// Service runs a region's imports. It is safe for concurrent use.
type Service struct {
	env    service.Env
	tables *tables.Control
	jobs   ingest.Jobs
}

// Start begins an import, or returns the one that has the same client token. Besides ingest.ErrConflict,
// it fails with ResourceInUse if the name is taken, with job.ErrTooMany, and with an
// objstore.Permanent error if the source is not allowed. An error of the store fails the import.
func (s *Service) Start(ctx context.Context, r Request) (*Import, error) {
	if _, err := s.bucket(r.Source); err != nil {
		return nil, err
	}
	j, repeated, err := s.jobs.Submit(ctx, r.ClientToken, r.identity(), func() (string, []byte, error) {
		if err := s.requireUnused(ctx, r.Table.Name); err != nil {
			return "", nil, err
		}
		r.Table.ID = uuid.NewString()
		data, err := spec{Request: r, MemoryBytes: s.env.MemoryBudget}.encode()
		return r.Table.Name, data, err
	})
	switch {
	case err != nil:
		return nil, err
	case repeated:
		return s.repeat(ctx, ingest.ID(j))
	}
	return importOf(j)
}

// identity covers what a repeated request must not change. DynamoDB ignores a different prefix.
func (r Request) identity() []byte {
	return fmt.Appendf(nil, "%q %q %q %q %q %q %q", r.Table.Name, []byte(r.Parameters), r.Source.Bucket, r.Format, r.Compression, r.Delimiter, r.Header)
}

// repeat responds to a request whose token is known. Like DynamoDB, it reports the name as taken once
// the import has finished, until the table is deleted.
func (s *Service) repeat(ctx context.Context, id string) (*Import, error) {
	earlier, err := s.Get(ctx, id)
	if err == nil && !earlier.Ended.IsZero() {
		err = s.requireUnused(ctx, earlier.Table.Name)
	}
	return earlier, err
}

func (s *Service) requireUnused(ctx context.Context, name string) error {
	catalog := s.env.Node().Catalog()
	if err := catalog.Refresh(ctx); err != nil {
		return err
	}
	if _, exists := catalog.State().Tables[name]; exists {
		return storage.Errorf(storage.ResourceInUse, "Table already exists: %s", name)
	}
	return nil
}

func (s *Service) bucket(source Source) (objstore.Store, error) {
	return s.env.Stores.Bucket(source.Bucket, source.Prefix, objstore.BucketOptions{Owner: source.Owner})
}

func (s *Service) loader() restore.Loader {
	return restore.NewLoader(s.env.Node()).PacedBy(s.env.TableDebt)
}

// The values of Import.FailureCode. Others come from package ingest.
const (
	codeTableExists = "TableAlreadyExists"
	codeInternal    = "InternalServerError"
)

// classify marks the errors that a retry cannot fix.
func classify(err error) error {
	if storage.KindOf(err) == storage.LimitExceeded {
		return job.Fail(ingest.CodeTooMany, err)
	}
	if restore.Permanent(err) {
		return job.Permanent(err)
	}
	return ingest.BucketError(err)
}

func failureCode(j *job.Job) string { return cmp.Or(j.Code, codeInternal) }
