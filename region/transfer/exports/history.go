package exports

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/transfer/ingest"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Spaces of the system table. All of their records expire. Each account has its own exportSpace and tokenSpace.
const (
	exportSpace = "exports"        // export ID: spec, without its Point once the export has ended
	tableSpace  = "exports/tables" // table ID, slash, export ID: empty
	tokenSpace  = "exports/tokens" // hash of a client token: export ID
)

// spec is an export's record, and the Spec of its job.
type spec struct {
	Export
	Point archiver.Point `json:"point,omitzero"`
}

func (e *Export) member() string {
	member, _ := schema.SplitName(e.Request.Table)
	return member
}

func tokenKey(token string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(token))) }

func (sp *spec) writes() []systable.Write {
	expires := sp.Started.Add(retention)
	return []systable.Write{
		{Space: ingest.SpaceOf(exportSpace, sp.member()), Record: systable.Record{Key: sp.ID, Value: encode(sp), Expires: expires}},
		{Space: tableSpace, Record: systable.Record{Key: sp.TableID + "/" + sp.ID, Expires: expires}},
	}
}

func (sp *spec) writesWithToken() []systable.Write {
	if sp.Request.ClientToken == "" {
		return sp.writes()
	}
	token := systable.Record{Key: tokenKey(sp.Request.ClientToken), Value: []byte(sp.ID), Expires: sp.Started.Add(tokenLifetime)}
	return append(sp.writes(), systable.Write{Space: ingest.SpaceOf(tokenSpace, sp.member()), Record: token})
}

// insert returns systable.ErrConflict if the client token is taken.
func (s *Service) insert(ctx context.Context, sp *spec) error {
	writes := sp.writesWithToken()
	for i := range writes {
		writes[i].Compare = true
	}
	_, err := s.env.System.Commit(ctx, writes...)
	return err
}

func (s *Service) remove(ctx context.Context, e *Export) error {
	writes := (&spec{Export: *e}).writesWithToken()
	for i := range writes {
		writes[i].Value, writes[i].Delete = nil, true
	}
	_, err := s.env.System.Commit(ctx, writes...)
	return err
}

func (s *Service) read(ctx context.Context, space, key string) ([]byte, error) {
	if len(key) > systable.MaxKeyBytes {
		return nil, errNotFound
	}
	r, err := s.env.System.Get(ctx, space, key)
	if errors.Is(err, systable.ErrNotFound) {
		return nil, errNotFound
	}
	return r.Value, err
}

func (s *Service) stored(ctx context.Context, member, id string) (*spec, error) {
	data, err := s.read(ctx, ingest.SpaceOf(exportSpace, member), id)
	if err != nil {
		return nil, err
	}
	return decode[spec](data)
}

func (s *Service) byToken(ctx context.Context, token string) (*spec, error) {
	if token == "" {
		return nil, errNotFound
	}
	id, err := s.read(ctx, ingest.SpaceOf(tokenSpace, s.member()), tokenKey(token))
	if err != nil {
		return nil, err
	}
	return s.stored(ctx, s.member(), string(id))
}

// Get returns an export of the last 90 days, or errNotFound.
func (s *Service) Get(ctx context.Context, id string) (*Export, error) {
	sp, err := s.stored(ctx, s.member(), id)
	if err != nil {
		return nil, err
	}
	return &sp.Export, s.failIfAbandoned(ctx, &sp.Export)
}

// failIfAbandoned sets the outcome of an export whose request ended before it submitted the job.
func (s *Service) failIfAbandoned(ctx context.Context, e *Export) error {
	deadline := e.Started.Add(maxLag + 2*startTimeout)
	if e.Outcome != nil || s.now().Before(deadline) {
		return nil
	}
	_, err := s.env.Jobs.Get(ctx, e.jobID())
	if errors.Is(err, job.ErrNotFound) {
		e.Outcome = &Outcome{Ended: deadline, FailureCode: codeInternal, FailureMessage: "The request was interrupted before the export started"}
		return nil
	}
	return err
}

// List returns up to limit exports, newest first, and reports whether more follow. A tableID
// selects that table's, and before those that are older than the export with that ID.
func (s *Service) List(ctx context.Context, tableID, before string, limit int) (exports []*Export, more bool, err error) {
	space, r := ingest.SpaceOf(exportSpace, s.member()), systable.Range{Reverse: true, Limit: limit + 1}
	if tableID != "" {
		space, r.Prefix = tableSpace, tableID+"/"
	}
	if before != "" {
		r.Before = r.Prefix + before
	}
	records, err := s.env.System.List(ctx, space, r)
	if err != nil {
		return nil, false, err
	}
	for _, record := range records[:min(limit, len(records))] {
		e, err := s.Get(ctx, strings.TrimPrefix(record.Key, r.Prefix))
		if errors.Is(err, errNotFound) {
			continue // it has just expired
		} else if err != nil {
			return nil, false, err
		}
		exports = append(exports, e)
	}
	return exports, len(records) > limit && len(exports) > 0, nil
}
