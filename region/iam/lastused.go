package iam

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog/leader"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
)

const (
	// keyUseSpace has a KeyUse under the fingerprint of each key that was used in this region. Regions do not exchange it.
	keyUseSpace = "identities/key-use"

	storeUsesInterval = 10 * time.Second
	sweepUsesInterval = 15 * time.Minute
	// flushUsesTimeout bounds how long a shutdown waits for a system table without a quorum.
	flushUsesTimeout = time.Second
	// askUsesTimeout bounds the wait for the other regions.
	askUsesTimeout = 5 * time.Second
)

// KeyUse is the last use of an access key. It is zero for an unused key, and is a stored and a wire format.
type KeyUse struct {
	Time    time.Time `json:"time,omitzero"`
	Service string    `json:"service,omitempty"`
	Region  string    `json:"region,omitempty"`
}

func latestUse(a, b KeyUse) KeyUse {
	if b.Time.After(a.Time) {
		return b
	}
	return a
}

func getKeyLastUsed(c *call) ([]element, error) {
	id := c.form.Get("AccessKeyId")
	user, key := c.findKey(id)
	if key == nil {
		return nil, cmp.Or(c.authorize(arn.IAM(c.stored.Account().ID, "user/*"), nil), noSuchEntity("The Access Key with id %s cannot be found.", id))
	}
	if err := c.authorize(user.arn(), user.Tags()); err != nil {
		return nil, err
	}
	use, err := c.Store.LastUsed(c.ctx, key.ID())
	if err != nil {
		return nil, err
	}
	fields := []element{text("ServiceName", cmp.Or(use.Service, "N/A")), text("Region", cmp.Or(use.Region, "N/A"))}
	if !use.Time.IsZero() {
		fields = append(fields, date("LastUsedDate", use.Time))
	}
	return []element{text("UserName", user.name()), group("AccessKeyLastUsed", fields...)}, nil
}

// findKey returns a key of the caller's account with its user, or nil.
func (c *call) findKey(id string) (target, *identity.Entity) {
	for _, d := range []*identity.Directory{c.file, c.stored} {
		for e := range d.All() {
			if e.Kind() != identity.Key || e.Deleted() || e.Get(identity.AccessKeyID) != id {
				continue
			}
			if user := d.ByID(e.Get(identity.Owner)); user != nil && !user.Deleted() {
				return target{user, d}, e
			}
		}
	}
	return target{}, nil
}

// LastUsed implements Store. It fails if a region does not respond, because a key in use must not pass for unused.
func (s *Service) LastUsed(ctx context.Context, fingerprint string) (KeyUse, error) {
	ctx, cancel := context.WithTimeout(ctx, askUsesTimeout)
	defer cancel()
	last, err := s.lastUsedHere(ctx, fingerprint)
	if err != nil {
		return last, serviceFailure(err)
	}
	regions := s.record().SharedWith
	type answer struct {
		message
		err error
	}
	for i, a := range loop.Map(regions, func(region string) (a answer) {
		a.message, a.err = s.exchanger.call(ctx, s.remote(region), message{UseOf: fingerprint})
		return a
	}) {
		switch {
		case errors.Is(a.err, errNotShared) && !slices.Contains(s.env.LinkedRegions(), regions[i]):
		case a.err != nil || a.Use == nil:
			return last, failure(http.StatusInternalServerError, "ServiceFailure")(
				"The key may have been used in region %s, which does not respond, has stopped sharing this identity store, or runs an older release.", regions[i])
		default:
			last = latestUse(last, *a.Use)
		}
	}
	return last, nil
}

func (s *Service) lastUsedHere(ctx context.Context, fingerprint string) (stored KeyUse, _ error) {
	unstored := s.unstoredUses()[fingerprint] // first, because it may be stored in between
	record, err := s.env.System.Get(ctx, keyUseSpace, fingerprint)
	if err == nil {
		err = json.Unmarshal(record.Value, &stored)
	}
	if err != nil && !errors.Is(err, systable.ErrNotFound) {
		return stored, err
	}
	return latestUse(stored, unstored), nil
}

// pendingUses has the uses that this node has not stored yet, by fingerprint.
type pendingUses struct {
	sync.Mutex
	byKey map[string]KeyUse
}

func (s *Service) unstoredUses() map[string]KeyUse {
	s.uses.Lock()
	defer s.uses.Unlock()
	for fingerprint, use := range s.Verifier.TakeKeyUses() {
		if s.uses.byKey == nil {
			s.uses.byKey = map[string]KeyUse{}
		}
		s.uses.byKey[fingerprint] = latestUse(s.uses.byKey[fingerprint], KeyUse{use.Time.UTC(), use.Service, s.env.Region})
	}
	return maps.Clone(s.uses.byKey)
}

// storeUses keeps the later use if several nodes store one.
func (s *Service) storeUses(ctx context.Context) error {
	for fingerprint, use := range s.unstoredUses() {
		_, err := s.env.System.Update(ctx, keyUseSpace, fingerprint, func(r *systable.Record) (err error) {
			var stored KeyUse
			_ = json.Unmarshal(r.Value, &stored) // there may be none
			r.Value, err = json.Marshal(latestUse(stored, use))
			return err
		})
		if err != nil {
			return fmt.Errorf("store the use of an access key: %w", err)
		}
		s.uses.Lock()
		if s.uses.byKey[fingerprint] == use {
			delete(s.uses.byKey, fingerprint)
		}
		s.uses.Unlock()
	}
	return nil
}

func (s *Service) flushUses(ctx context.Context, _ bool) {
	if s.record() == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, flushUsesTimeout)
	defer cancel()
	if err := s.storeUses(ctx); err != nil {
		s.env.Logger.Info("the latest uses of access keys were not stored before shutdown", "error", err)
	}
}

// recordUses runs once the region has an identity store.
func (s *Service) recordUses(ctx context.Context) {
	warn := func(err error) {
		s.env.Logger.Warn("failed to update the uses of access keys; will retry", "error", err)
	}
	var sweeping sync.WaitGroup
	defer sweeping.Wait()
	sweeping.Go(func() {
		leader.Loop{Leads: s.env.LeadsCatalog, Schedule: loop.Sleeps(ctx, sweepUsesInterval), Timeout: time.Minute}.Retry(ctx, s.sweepUses, warn)
	})
	leader.Loop{Leads: func() bool { return true }, Schedule: loop.Sleeps(ctx, storeUsesInterval), Timeout: time.Minute}.Retry(ctx, s.storeUses, warn)
}

// sweepUses deletes the records of keys that no longer exist. It reads the keys last, so that it knows each new one.
func (s *Service) sweepUses(ctx context.Context) error {
	records, err := s.env.System.List(ctx, keyUseSpace, systable.Range{})
	if err != nil {
		return err
	}
	stored, err := s.store.read(ctx)
	if err != nil {
		return err
	}
	exists := map[string]bool{}
	for _, d := range []*identity.Directory{stored, s.Verifier.File().Directory()} {
		for e := range d.All() {
			if _, own := e.Unwrap(); !own.Deleted() {
				exists[own.ID()] = true
			}
		}
	}
	var deleted []string
	for _, r := range records {
		if !exists[r.Key] {
			deleted = append(deleted, r.Key)
		}
	}
	return s.env.System.Delete(ctx, keyUseSpace, deleted...)
}
