package link

import (
	"context"
	"errors"

	pb "github.com/roundtabledb/roundtable/proto/replication"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/journal"
)

// Conflict is a write that lost to a concurrent write.
type Conflict struct {
	// Key holds the key attributes, because encoded keys differ between regions. Item is the
	// losing item, nil for a delete.
	Key, Item item.Encoded
	Lost, Won hlc.Version
	// DetectedMillis is when the reporting region detected the conflict.
	DetectedMillis int64
	// Equal says that the winning write left the same item.
	Equal bool
	// Attributes names the attributes of Item that were lost. It is nil if the whole write was.
	Attributes []string
}

// Journal is a page of a region's conflict log for a table.
type Journal struct {
	Conflicts []Conflict
	// Next is the cursor of the next page. More is set if that page may already have entries.
	Next string
	More bool
	// Dropped is how many records the log lacks because it was full. It is unknown while More is set.
	Dropped journal.Dropped
}

// Conflicts reads a page of the remote region's conflict log. from is the Next of the
// previous page, or "" to start.
func (l *Link) Conflicts(ctx context.Context, globalID, from string) (Journal, error) {
	s, err := l.session()
	if err != nil {
		return Journal{}, err
	}
	reply, err := s.client.Conflicts(ctx, &pb.ConflictsRequest{Hello: s.self, Table: globalID, From: from})
	if err != nil {
		return Journal{}, &storage.Error{Kind: storage.Unavailable, Op: "link.Conflicts", Err: err}
	}
	if _, err := s.check(reply.GetHello()); err != nil {
		return Journal{}, err
	}
	j := Journal{Conflicts: make([]Conflict, len(reply.GetConflicts())), Next: reply.GetNext(), More: reply.GetMore()}
	j.Dropped = journal.Dropped{Count: reply.GetDropped(), Exact: reply.GetDroppedExact()}
	for i, m := range reply.GetConflicts() {
		if j.Conflicts[i], err = parseConflict(m); err != nil {
			return Journal{}, &storage.Error{Kind: storage.Corrupt, Op: "link.Conflicts", Err: err}
		}
	}
	return j, nil
}

func parseConflict(m *pb.Conflict) (Conflict, error) {
	c := Conflict{Key: m.GetKey(), DetectedMillis: m.GetMetMs(), Equal: m.GetEqual()}
	for _, name := range m.GetAttributes() {
		c.Attributes = append(c.Attributes, string(name))
	}
	var errs [4]error
	c.Lost, _, errs[0] = hlc.Decode(m.GetLost())
	c.Won, _, errs[1] = hlc.Decode(m.GetWon())
	_, errs[2] = c.Key.Decode()
	if len(m.GetItem()) > 0 {
		c.Item = m.GetItem()
		_, errs[3] = c.Item.Decode()
	}
	return c, errors.Join(errs[:]...)
}

// Conflicts serves Link.Conflicts.
func (v service) Conflicts(ctx context.Context, m *pb.ConflictsRequest) (*pb.ConflictsReply, error) {
	s := v.server
	peer, err := s.admit(ctx, m.GetHello())
	if err != nil {
		return nil, err
	}
	j, err := s.options.Handler.Conflicts(ctx, peer.Region, m.GetTable(), m.GetFrom())
	if err != nil {
		return nil, unavailable(err)
	}
	reply := &pb.ConflictsReply{Hello: s.hello(ctx, peer.Region), Next: j.Next, More: j.More, Dropped: j.Dropped.Count, DroppedExact: j.Dropped.Exact}
	for _, c := range j.Conflicts {
		m := &pb.Conflict{Key: c.Key, Item: c.Item, Lost: c.Lost.Append(nil), Won: c.Won.Append(nil), MetMs: c.DetectedMillis, Equal: c.Equal}
		for _, name := range c.Attributes {
			m.Attributes = append(m.Attributes, []byte(name))
		}
		reply.Conflicts = append(reply.Conflicts, m)
	}
	return reply, nil
}
