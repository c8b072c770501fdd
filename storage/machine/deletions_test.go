package machine

import (
	"fmt"
	"testing"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
)

func TestVersionOfAnAbsentKey(t *testing.T) {
	r := newRig(t)
	r.level = command.NewestVersion
	putAndDelete := func(key string) {
		r.must(command.Command{Kind: command.Put, Key: []byte(key), Item: item.Encode(item.Item{}.With("pk", item.String(key)))})
		r.must(command.Command{Kind: command.Delete, Key: []byte(key)})
	}
	read := func() hlc.Timestamp {
		all, err := r.p.GetAll([][]byte{[]byte("absent")})
		if err != nil {
			t.Fatal(err)
		}
		return all[0].Version.Time
	}
	deleteOthers := func(n int) {
		for i := range n {
			putAndDelete(fmt.Sprint("other", i))
		}
	}

	before := read()
	deleteOthers(100)
	if got := read(); got != before {
		t.Errorf("unrelated deletions changed the version from %v to %v", before, got)
	}
	for name, then := range map[string]func(){
		"nothing":     func() {},
		"an overflow": func() { deleteOthers(maxRecentDeletions + 1) },
		"a restart":   r.reopen,
	} {
		before := read()
		putAndDelete("absent")
		then()
		if got := read(); got <= before {
			t.Errorf("a put and a delete, followed by %s, went unnoticed: version %v, then %v", name, before, got)
		}
		if n := len(r.p.deletions.byHash); n > maxRecentDeletions {
			t.Errorf("%d deletions are kept", n)
		}
	}
}
