package machine

import (
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

func TestPutDeadline(t *testing.T) {
	r, c := newRig(t), put("a")
	c.Deadline = 2000
	r.level, r.wall = command.VersionPutDeadlines-1, 1000
	r.fails(c, storage.Internal, "unknown kind")
	r.level = command.VersionPutDeadlines
	r.fails(command.Command{Kind: command.Transact, Ops: []command.Command{c}}, storage.Internal, "unknown kind")
	r.wall = 2001
	r.fails(c, storage.Unavailable, "deadline")
	r.wall = 2000 // the partition clock stays ahead
	r.must(c)
}
