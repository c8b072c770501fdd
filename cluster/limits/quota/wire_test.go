package quota

import (
	"encoding/hex"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"
)

var sampleRequest = keyedRequest{
	key:          Key{Table: "t", Index: 2, Partition: 3, Write: true},
	limit:        provisioned(4),
	handover:     true,
	leaseRequest: leaseRequest{Returned: -1, Need: 2, Unit: 1, Want: 4, Demand: 8, Balance: 16},
}

// Nodes of different releases must agree on messages and on owners.
func TestProtocolIsStable(t *testing.T) {
	const request = "01" + "0174" + "03" + "0002" + "0000000000000003" + "4010000000000000" + "00000045d964b800" +
		"bff0000000000000" + "4000000000000000" + "3ff0000000000000" + "4010000000000000" + "4020000000000000" + "4030000000000000"
	body := encodeRequests([]keyedRequest{sampleRequest})
	if requests, err := decodeRequests(body); hex.EncodeToString(body) != request || err != nil || requests[0] != sampleRequest {
		t.Errorf("request %x decodes to %+v, %v", body, requests, err)
	}
	grant := leaseGrant{Units: 2, Balance: -1, Wait: 255}
	body = encodeGrants([]leaseGrant{grant})
	if grants, err := decodeGrants(body, 1); hex.EncodeToString(body) != "014000000000000000bff000000000000000000000000000ff" || err != nil || grants[0] != grant {
		t.Errorf("grant %x decodes to %+v, %v", body, grants, err)
	}

	m := members{self: xxhash.Sum64String("a"), peers: []*peer{{id: "b", hash: xxhash.Sum64String("b")}, {id: "c", hash: xxhash.Sum64String("c")}}}
	owners := ""
	for i := range 16 {
		owner := "a"
		if p := m.ownerOf(Key{Table: "t", Write: i&1 != 0, Index: uint16(i >> 1 & 1), Partition: uint64(i >> 2)}); p != nil {
			owner = string(p.id)
		}
		owners += owner
	}
	if want := "caccaccaabcbcaaa"; owners != want {
		t.Errorf("owners = %s, want %s", owners, want)
	}
}

func malformedRequests() [][]byte {
	valid := encodeRequests([]keyedRequest{sampleRequest})
	bodies := [][]byte{nil, {wireVersion + 1}, append(slices.Clone(valid), 0), encodeRequests(slices.Repeat([]keyedRequest{sampleRequest}, maxBatch+1))}
	for length := 2; length < len(valid); length++ {
		bodies = append(bodies, valid[:length])
	}
	for _, change := range []func(*keyedRequest){
		func(r *keyedRequest) { r.limit.Rate = 0 },
		func(r *keyedRequest) { r.limit.Rate = math.Inf(1) },
		func(r *keyedRequest) { r.Returned = math.NaN() },
		func(r *keyedRequest) { r.Balance = math.Inf(-1) },
		func(r *keyedRequest) { r.Want = -1 },
		func(r *keyedRequest) { r.Unit = 0 },
	} {
		r := sampleRequest
		change(&r)
		bodies = append(bodies, encodeRequests([]keyedRequest{sampleRequest, r}))
	}
	return bodies
}

func TestMalformedRequestChangesNothing(t *testing.T) {
	l := New(Options{})
	defer l.Close()
	for _, body := range malformedRequests() {
		var refusal error
		l.serve("other", 0, body, func(_ []byte, err error) { refusal = err })
		if refusal == nil || l.Stats().Buckets > 0 {
			t.Fatalf("%x was accepted", body)
		}
	}
}

func TestMalformedGrantIsRefused(t *testing.T) {
	for _, grants := range [][]leaseGrant{nil, {{}, {}}, {{Units: -1}}, {{Units: math.Inf(1)}}, {{Balance: math.NaN()}}, {{Wait: -1}}, {{Wait: time.Hour}}} {
		if _, err := decodeGrants(encodeGrants(grants), 1); err == nil {
			t.Errorf("%+v was accepted", grants)
		}
	}
}

func FuzzServe(f *testing.F) {
	f.Add(encodeRequests([]keyedRequest{sampleRequest, sampleRequest}))
	f.Add(encodeRequests(nil))
	f.Fuzz(func(t *testing.T, body []byte) {
		l := New(Options{})
		defer l.Close()
		l.serve("other", 0, body, func([]byte, error) {})
		for _, b := range l.buckets {
			if math.IsNaN(b.balance) || math.IsInf(b.balance, 0) {
				t.Errorf("balance = %v", b.balance)
			}
		}
	})
}
