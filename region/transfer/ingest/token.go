package ingest

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster/systable"
)

const tokenLifetime = 8 * time.Hour

// ErrConflict is the error for a client token that was used with other parameters.
var ErrConflict = errors.New("the client token belongs to a different request")

// tokenSpace maps the hash of a client token to its claim.
func (s Jobs) tokenSpace() string { return SpaceOf(s.Space+"/tokens", s.Member) }

// claim binds a client token to a job. It is stored before the job, so the job may be missing.
type claim struct {
	ID     string `json:"id"`
	Digest string `json:"digest"`

	revision systable.Revision
}

func hash(data []byte) string { return fmt.Sprintf("%x", sha256.Sum256(data)) }

// findClaim returns the zero claim if the request's token is absent or new.
func (s Jobs) findClaim(ctx context.Context, token, digest string) (claim, error) {
	if token == "" {
		return claim{}, nil
	}
	record, err := s.Env.System.Get(ctx, s.tokenSpace(), hash([]byte(token)))
	if errors.Is(err, systable.ErrNotFound) {
		return claim{}, nil
	} else if err != nil {
		return claim{}, err
	}
	c, err := Decode[claim](record.Value)
	if err != nil {
		return claim{}, err
	}
	if c.Digest != digest {
		return claim{}, ErrConflict
	}
	return *c, nil
}

// storeClaim reports false if another request has claimed the token first.
func (s Jobs) storeClaim(ctx context.Context, token, digest string, c *claim) (bool, error) {
	if token == "" {
		return true, nil
	}
	c.Digest = digest
	value, err := json.Marshal(c)
	if err != nil {
		return false, err
	}
	record := systable.Record{Key: hash([]byte(token)), Value: value, Expires: s.Env.Node().Now().Add(tokenLifetime)}
	c.revision, err = s.Env.System.CompareAndPut(ctx, s.tokenSpace(), record)
	if errors.Is(err, systable.ErrConflict) {
		return false, nil
	}
	return err == nil, err
}

// releaseClaim frees the token of a refused request, if that request stored the claim.
func (s Jobs) releaseClaim(ctx context.Context, token string, c claim) {
	if c.revision != 0 {
		_ = s.Env.System.CompareAndDelete(ctx, s.tokenSpace(), hash([]byte(token)), c.revision) // else it expires
	}
}
