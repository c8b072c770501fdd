package quota

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/roundtabledb/roundtable/storage"
)

// A message is wireVersion followed by its entries. Numbers are big-endian, and amounts are
// IEEE 754 doubles. An answer has one leaseGrant for each request, in the same order.
//
//	request: table length (1) | table | flags (1) | index (2) | partition (8) | rate (8) | burst in ns (8) |
//	         returned | need | unit | want | demand | balance (8 each)
//	grant:   units (8) | balance (8) | wait in ns (8)
const (
	wireVersion = 1
	// requestSize excludes the table and its length.
	requestSize = 1 + 2 + 9*8
	grantSize   = 3 * 8

	flagWrite    = 1
	flagHandover = 2

	// maxBatch is the most entries in a message, about 14 KB of requests.
	maxBatch   = 128
	maxTableID = math.MaxUint8
	// maxAmount bounds rates and costs, and maxTotal their sums, far above any real ones.
	maxAmount = 1e15
	maxTotal  = 1e30
)

var errMalformed = storage.Errorf(storage.Internal, "malformed quota message")

// leaseRequest is what a node tells the owner about one bucket. All amounts are in units.
type leaseRequest struct {
	// Returned is unused lease or, if negative, debt.
	Returned float64
	// Need is the cost of the requests that wait for the answer, and Unit that of one of them.
	Need, Unit float64
	// Want is for future requests. Demand is what the node is asked for in a second.
	Want, Demand float64
	// Balance is the node's estimate of the balance before Returned. It counts in a handover.
	Balance float64
}

type keyedRequest struct {
	key      Key
	limit    Limit
	handover bool
	leaseRequest
}

// leaseGrant answers a leaseRequest.
type leaseGrant struct {
	// Units are leased, and Balance is what the owner has left.
	Units, Balance float64
	// Wait is positive if the bucket is empty. Units may be spent only after it.
	Wait time.Duration
}

func encodeRequests(requests []keyedRequest) []byte {
	body := append(make([]byte, 0, 1+len(requests)*(requestSize+40)), wireVersion)
	for _, r := range requests {
		var flags byte
		if r.key.Write {
			flags |= flagWrite
		}
		if r.handover {
			flags |= flagHandover
		}
		body = append(body, byte(len(r.key.Table)))
		body = append(body, r.key.Table...)
		body = append(body, flags)
		body = binary.BigEndian.AppendUint16(body, r.key.Index)
		body = binary.BigEndian.AppendUint64(body, r.key.Partition)
		body = appendFloats(body, r.limit.Rate)
		body = binary.BigEndian.AppendUint64(body, uint64(r.limit.Burst))
		body = appendFloats(body, r.Returned, r.Need, r.Unit, r.Want, r.Demand, r.Balance)
	}
	return body
}

func decodeRequests(body []byte) ([]keyedRequest, error) {
	if len(body) == 0 || body[0] != wireVersion {
		return nil, errMalformed
	}
	var requests []keyedRequest
	for f := fields(body[1:]); len(f) > 0; {
		length := int(f.next(1)[0])
		if len(f) < length+requestSize || len(requests) == maxBatch {
			return nil, errMalformed
		}
		var r keyedRequest
		r.key.Table = string(f.next(length))
		flags := f.next(1)[0]
		r.key.Write, r.handover = flags&flagWrite != 0, flags&flagHandover != 0
		r.key.Index = binary.BigEndian.Uint16(f.next(2))
		r.key.Partition = f.uint64()
		r.limit = Limit{Rate: f.float(), Burst: time.Duration(f.uint64())}
		r.leaseRequest = leaseRequest{Returned: f.float(), Need: f.float(), Unit: f.float(), Want: f.float(), Demand: f.float(), Balance: f.float()}
		if !r.valid() {
			return nil, errMalformed
		}
		requests = append(requests, r)
	}
	return requests, nil
}

func (r *keyedRequest) valid() bool {
	if r.Need > 0 && r.Unit < minUnit {
		return false
	}
	return validRate(r.limit.Rate) && validTotals(math.Abs(r.Returned), r.Need, r.Unit, r.Want, r.Demand, math.Abs(r.Balance))
}

func encodeGrants(grants []leaseGrant) []byte {
	body := append(make([]byte, 0, 1+len(grants)*grantSize), wireVersion)
	for _, g := range grants {
		body = appendFloats(body, g.Units, g.Balance)
		body = binary.BigEndian.AppendUint64(body, uint64(g.Wait))
	}
	return body
}

func decodeGrants(body []byte, count int) ([]leaseGrant, error) {
	if len(body) != 1+count*grantSize || body[0] != wireVersion {
		return nil, errMalformed
	}
	f := fields(body[1:])
	grants := make([]leaseGrant, count)
	for i := range grants {
		g := leaseGrant{Units: f.float(), Balance: f.float(), Wait: time.Duration(f.uint64())}
		if !validTotals(g.Units, math.Abs(g.Balance)) || g.Wait < 0 || g.Wait > maxRetry {
			return nil, errMalformed
		}
		grants[i] = g
	}
	return grants, nil
}

func validRate(rate float64) bool { return rate > 0 && rate <= maxAmount }

func validTotals(totals ...float64) bool {
	for _, total := range totals {
		if math.IsNaN(total) || total < 0 || total > maxTotal {
			return false
		}
	}
	return true
}

func appendFloats(body []byte, values ...float64) []byte {
	for _, v := range values {
		body = binary.BigEndian.AppendUint64(body, math.Float64bits(v))
	}
	return body
}

// fields reads a message whose length has been checked.
type fields []byte

func (f *fields) next(size int) []byte {
	field := (*f)[:size]
	*f = (*f)[size:]
	return field
}

func (f *fields) uint64() uint64 { return binary.BigEndian.Uint64(f.next(8)) }
func (f *fields) float() float64 { return math.Float64frombits(f.uint64()) }
