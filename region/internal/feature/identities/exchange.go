package identities

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/roundtabledb/roundtable/region/internal/identity"
	"github.com/roundtabledb/roundtable/replication/link"
)

// messageBytes is about the most that one message between regions has of entities.
const messageBytes = 1 << 20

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
}

// errNotShared says that another region has another identity store, or none.
var errNotShared = errors.New("the region does not share this identity store")

// errNoLongerShared is errNotShared for a region that used to share the store.
var errNoLongerShared = errors.New("the region has stopped sharing this identity store: give both stores one name, or run roundtable iam enable --accept-unshared here")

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
}

// proof hides the name from a linked region with another store, which could otherwise claim to share this one.
func proof(name, from, to, kind string) []byte {
	mac := hmac.New(sha256.New, []byte(name))
	fmt.Fprintf(mac, "%s %q %q", kind, from, to)
	return mac.Sum(nil)
}

// answer serves another region's request.
func (x exchanger) answer(ctx context.Context, from string, body []byte) ([]byte, error) {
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
	if err := x.store.merge(ctx, request.Entities); err != nil {
		return nil, err
	}
	d := x.store.current.Load()
	response := message{Proof: proof(name, x.region, from, "response"), Digest: d.Digest()}
	if request.Digests != nil {
		response.addDifferences(d, request)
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
	if body, err = to.send(ctx, body); errors.Is(err, link.ErrNoIAM) {
		return message{}, errNotShared
	} else if err != nil {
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
	own, err := x.store.read(ctx)
	if err != nil {
		return err
	}
	if response, err := x.call(ctx, to, message{}); err != nil || response.Digest == own.Digest() {
		return err
	}
	theirs, differing, err := x.fetch(ctx, to, own)
	if err != nil {
		return err
	}
	// A region that cannot store changes, as with full disks, still passes on its own.
	return errors.Join(x.store.merge(ctx, theirs), x.push(ctx, to, own, theirs, differing))
}

// fetch returns the other region's entities in the buckets that differ from own.
func (x exchanger) fetch(ctx context.Context, to remote, own *identity.Directory) (theirs []*identity.Entity, differing []int, _ error) {
	digests := own.Digests()
	for request := (message{Digests: digests[:]}); ; {
		response, err := x.call(ctx, to, request)
		if err != nil {
			return nil, nil, err
		}
		theirs, differing = append(theirs, response.Entities...), append(differing, response.Buckets...)
		if response.From <= request.From {
			return theirs, differing, nil
		}
		request.From = response.From
	}
}

// push sends what the other region lacks of some buckets, given what it has of them.
func (x exchanger) push(ctx context.Context, to remote, own *identity.Directory, theirs []*identity.Entity, differing []int) error {
	var candidates []*identity.Entity
	buckets := byBucket(own)
	for _, i := range differing {
		candidates = append(candidates, buckets[i]...)
	}
	for lacking := identity.NewDirectory(own.Account()).With(theirs...).Changes(candidates); len(lacking) > 0; {
		batch := takeBatch(lacking, math.MaxInt, messageBytes)
		if _, err := x.call(ctx, to, message{Entities: batch}); err != nil {
			return fmt.Errorf("send changes: %w", err)
		}
		lacking = lacking[len(batch):]
	}
	return nil
}
