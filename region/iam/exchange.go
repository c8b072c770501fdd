package iam

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/roundtabledb/roundtable/region/auth/identity"
)

const (
	// messageBytes is about the most that one message between regions has of entities.
	messageBytes = 1 << 20
	// wholeBytes is the same for changes that are only safe together. It is below limits.MaxRegionMessageBytes.
	wholeBytes = 12 << 20
	// exchangeAttempts bounds how often an exchange starts over because of errOutdated.
	exchangeAttempts = 3
)

// message is a request or a response between regions, and a wire format. Two regions compare hashes and keep no
// cursors, so one that was rolled back or restored needs no special case.
type message struct {
	// Proof shows that the sender's store has the receiver's name. If it does not, the response is empty.
	Proof []byte `json:"proof,omitempty"`
	// Digest, in a response, is that of the whole directory.
	Digest uint64 `json:"digest,omitempty"`
	// Digests, in a request, ask for the buckets that differ, starting at From. The response lists them in
	// Buckets, and has From set if there may be more.
	Digests []uint64 `json:"digests,omitempty"`
	From    int      `json:"from,omitempty"`
	Buckets []int    `json:"buckets,omitempty"`
	// Entities are to be merged. A response says that those of its request have been stored.
	Entities []*identity.Entity `json:"entities,omitempty"`
	// Outcome, in a request, is the identity.Directory.Outcome of Entities for which the sender has checked the merge.
	// If the receiver would get another, it stores only the revoked keys among them, and responds with Outdated.
	Outcome  *uint64 `json:"outcome,omitempty"`
	Outdated bool    `json:"outdated,omitempty"`
	// TablesOf, in a request, is a member account. The response counts its Tables in that region.
	TablesOf string `json:"tablesOf,omitempty"`
	Tables   int    `json:"tables,omitempty"`
	// UseOf, in a request, is the fingerprint of a key. The response has only its last Use in that region.
	UseOf string  `json:"useOf,omitempty"`
	Use   *KeyUse `json:"use,omitempty"`
}

// errNotShared says that another region has another identity store, or none.
var errNotShared = errors.New("the region does not share this identity store")

// errNoLongerShared is errNotShared for a region that used to share the store.
var errNoLongerShared = errors.New("the region has stopped sharing this identity store: give both stores one name, or run roundtable iam enable --accept-unshared here")

// errOutdated says that another region has changed what this one was merging.
var errOutdated = errors.New("the region keeps changing the users, roles or policies that this one merges")

func decodeMessage(body []byte) (m message, err error) {
	if json.Unmarshal(body, &m) != nil || slices.Contains(m.Entities, nil) || m.From < 0 || len(m.Digests) != 0 && len(m.Digests) != identity.Buckets {
		err = errors.New("a message about identities is damaged")
	}
	return m, err
}

// exchanger keeps a store equal to those of the same name in other regions.
type exchanger struct {
	region string
	store  *store
	// name returns that of the region's store, or "" if it has none. It fails while that is unknown.
	name func() (string, error)
	// checksMerges reports whether the region may use identity.Directory.Merge.
	checksMerges func() bool
	countTables  func(ctx context.Context, member string) (int, error)
	lastUsed     func(ctx context.Context, fingerprint string) (KeyUse, error)
}

// merged returns own with the changes of another region.
func (x exchanger) merged(own, theirs *identity.Directory) *identity.Directory {
	if x.checksMerges() {
		return own.Merge(theirs)
	}
	return own.With(slices.Collect(theirs.All())...)
}

// merge stores the changes of another region.
func (x exchanger) merge(ctx context.Context, theirs *identity.Directory) error {
	return x.store.update(ctx, func(own *identity.Directory) ([]*identity.Entity, error) {
		return slices.Collect(x.merged(own, theirs).All()), nil
	})
}

// accept stores the entities of a request, which its sender has merged, unless the result is not the one that it checked.
func (x exchanger) accept(ctx context.Context, request message) (outdated bool, _ error) {
	err := x.store.update(ctx, func(own *identity.Directory) ([]*identity.Entity, error) {
		if outdated = false; request.Outcome != nil {
			next := own.With(request.Entities...)
			outdated = next != own && next.Outcome(request.Entities) != *request.Outcome
		}
		return slices.DeleteFunc(slices.Clone(request.Entities), func(e *identity.Entity) bool {
			return outdated && !e.IsRevokedKey()
		}), nil
	})
	return outdated, err
}

// proof hides the name from a linked region with another store, which could otherwise claim to share this one.
func proof(name, from, to, kind string) []byte {
	mac := hmac.New(sha256.New, []byte(name))
	fmt.Fprintf(mac, "%s %q %q", kind, from, to)
	return mac.Sum(nil)
}

// serve serves another region's request.
func (x exchanger) serve(ctx context.Context, from string, body []byte) ([]byte, error) {
	request, err := decodeMessage(body)
	if err != nil {
		return nil, err
	}
	name, err := x.name()
	if err != nil {
		return nil, err
	}
	if name == "" || !hmac.Equal(request.Proof, proof(name, from, x.region, "request")) {
		return json.Marshal(message{})
	}
	if request.UseOf != "" { // without the store's lock, so that it delays no revocation
		use, err := x.lastUsed(ctx, request.UseOf)
		if err != nil {
			return nil, err
		}
		return json.Marshal(message{Proof: proof(name, x.region, from, "response"), Use: &use})
	}
	outdated, err := x.accept(ctx, request)
	if err != nil {
		return nil, err
	}
	d := x.store.current.Load()
	response := message{Proof: proof(name, x.region, from, "response"), Digest: d.Digest(), Outdated: outdated}
	if request.Digests != nil {
		response.addDifferences(d, request)
	}
	if request.TablesOf != "" {
		if response.Tables, err = x.countTables(ctx, request.TablesOf); err != nil {
			return nil, err
		}
	}
	return json.Marshal(response)
}

func (m *message) addDifferences(d *identity.Directory, request message) {
	buckets, own, size := byBucket(d), d.Digests(), 0
	for i := request.From; i < identity.Buckets; i++ {
		if size >= messageBytes {
			m.From = i
			return
		}
		if own[i] != request.Digests[i] {
			m.Buckets, m.Entities = append(m.Buckets, i), append(m.Entities, buckets[i]...)
			for _, e := range buckets[i] {
				size += e.Size()
			}
		}
	}
}

func byBucket(d *identity.Directory) map[int][]*identity.Entity {
	buckets := map[int][]*identity.Entity{}
	for e := range d.All() {
		buckets[e.Bucket()] = append(buckets[e.Bucket()], e)
	}
	return buckets
}

// remote is another region.
type remote struct {
	region string
	send   func(ctx context.Context, body []byte) ([]byte, error)
}

func (x exchanger) call(ctx context.Context, to remote, request message) (message, error) {
	name, err := x.name()
	if err != nil {
		return message{}, err
	}
	request.Proof = proof(name, x.region, to.region, "request")
	body, err := json.Marshal(request)
	if err != nil {
		return message{}, err
	}
	if body, err = to.send(ctx, body); err != nil {
		return message{}, err
	}
	response, err := decodeMessage(body)
	if err == nil && !hmac.Equal(response.Proof, proof(name, to.region, x.region, "response")) {
		err = errNotShared
	}
	return response, err
}

// exchange gives both regions every change that either had acknowledged before the call.
func (x exchanger) exchange(ctx context.Context, to remote) error {
	for attempt := 1; ; attempt++ {
		if err := x.exchangeOnce(ctx, to); !errors.Is(err, errOutdated) || attempt == exchangeAttempts {
			return err
		}
	}
}

func (x exchanger) exchangeOnce(ctx context.Context, to remote) error {
	own, err := x.store.read(ctx)
	if err != nil {
		return err
	}
	if response, err := x.call(ctx, to, message{}); err != nil || response.Digest == own.Digest() {
		return err
	}
	theirs, err := x.fetch(ctx, to, own)
	if err != nil {
		return err
	}
	// A region that cannot store changes, as with full disks, still passes on its own.
	return errors.Join(x.merge(ctx, theirs), x.push(ctx, to, own, theirs))
}

// fetch returns the other region's directory at one moment. Only the buckets that differ from known cross the link.
func (x exchanger) fetch(ctx context.Context, to remote, known *identity.Directory) (*identity.Directory, error) {
	for range exchangeAttempts {
		var entities []*identity.Entity
		var differing []int
		digests, states := known.Digests(), map[uint64]bool{}
		for request := (message{Digests: digests[:]}); ; {
			response, err := x.call(ctx, to, request)
			if err != nil {
				return nil, err
			}
			entities, differing, states[response.Digest] = append(entities, response.Entities...), append(differing, response.Buckets...), true
			if response.From <= request.From {
				break
			}
			request.From = response.From
		}
		// Parts of several states may allow what none did. What has changed meanwhile usually fits into one message.
		if known = known.Replace(differing, entities); len(states) == 1 {
			return known, nil
		}
	}
	return nil, errOutdated
}

// push sends what the other region lacks of the merged directory.
func (x exchanger) push(ctx context.Context, to remote, own, theirs *identity.Directory) error {
	missing := theirs.Changes(slices.Collect(x.merged(own, theirs).All()))
	for _, step := range steps(theirs, missing, math.MaxInt, messageBytes, x.checksMerges()) {
		for _, entities := range batches(step, math.MaxInt, wholeBytes) {
			request := message{Entities: entities}
			if x.checksMerges() {
				theirs = theirs.With(entities...)
				request.Outcome = new(theirs.Outcome(entities))
			}
			if response, err := x.call(ctx, to, request); err != nil {
				return fmt.Errorf("send changes: %w", err)
			} else if response.Outdated {
				return errOutdated
			}
		}
	}
	return nil
}
