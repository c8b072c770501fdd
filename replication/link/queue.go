package link

import (
	"slices"

	pb "github.com/roundtabledb/roundtable/proto/replication"
)

// fairQueue holds batches that wait to be written, and serves their tables round-robin. A window may
// hold many seconds of a slow link, and a burst in one table must not put the others behind all of it.
// Each element is the batches of one table, and is not empty.
type fairQueue [][]*pb.Shipment

func (q *fairQueue) push(m *pb.Shipment) {
	i := slices.IndexFunc(*q, func(batches []*pb.Shipment) bool { return batches[0].GetTable() == m.GetTable() })
	if i < 0 {
		i, *q = len(*q), append(*q, nil)
	}
	(*q)[i] = append((*q)[i], m)
}

// pop returns the next batch, or nil if there is none.
func (q *fairQueue) pop() *pb.Shipment {
	if len(*q) == 0 {
		return nil
	}
	batches := (*q)[0]
	m := batches[0]
	batches[0], *q = nil, slices.Delete(*q, 0, 1)
	if len(batches) > 1 {
		*q = append(*q, batches[1:])
	}
	return m
}
