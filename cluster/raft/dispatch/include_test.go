package dispatch

import (
	"bytes"
	"reflect"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/storage/machine"
)

// Earlier releases ignore what follows the fields that they know.
func TestIncludedGroupsExtendAPage(t *testing.T) {
	groups := []uint64{5, 1 << 40}
	body := appendPageRequest(nil, machine.PageRequest{Index: 3, Include: groups}, 0)
	if !bytes.HasPrefix(body, appendPageRequest(nil, machine.PageRequest{Index: 3}, 0)) {
		t.Errorf("the request %x does not extend one without groups", body)
	}
	if q, _, err := decodePageRequest(body); err != nil || !slices.Equal(q.Include, groups) {
		t.Errorf("the request includes %v, %v", q.Include, err)
	}
	page, err := decodePage(appendPage(nil, machine.Page{More: true, Count: 7, Included: groups}))
	if err != nil || !page.More || page.Count != 7 || !slices.Equal(page.Included, groups) {
		t.Errorf("got %+v, %v", page, err)
	}
}

func TestGarbageLimitExtendsAPage(t *testing.T) {
	for _, req := range []machine.PageRequest{{}, {Index: 3}, {Index: 3, Include: []uint64{5}}} {
		without := appendPageRequest(nil, req, 0)
		req.MaxGarbage = 1000
		body := appendPageRequest(nil, req, 0)
		if got, _, err := decodePageRequest(body); err != nil || !reflect.DeepEqual(got, req) || !bytes.HasPrefix(body, without) {
			t.Errorf("%+v became %x and %+v, %v", req, body, got, err)
		}
	}
	want := machine.Page{More: true, Count: 7, Included: []uint64{5}, Garbage: 1001}
	if got, err := decodePage(appendPage(nil, want)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}
