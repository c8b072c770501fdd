package dispatch

import (
	"bytes"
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
