package journal

import (
	"bytes"

	"github.com/roundtabledb/roundtable/storage/item"
)

// selection is the attributes that the consumers read, if every one of them has named its own.
type selection struct {
	// names is nil if records need whole images.
	names map[string]bool
	known bool
}

func selectionOf(consumers []Consumer) selection {
	names := map[string]bool{}
	for i := range consumers {
		if len(consumers[i].Attributes) == 0 || !consumers[i].OldImages {
			return selection{known: true}
		}
		for _, name := range consumers[i].Attributes {
			names[name] = true
		}
	}
	return selection{names: names, known: true}
}

// reduce replaces the images of r by their selected attributes, which it keeps in buf. It reports whether
// any consumer can see the change.
func (s *selection) reduce(r *Record, buf *[]byte) (visible bool) {
	*buf = (*buf)[:0]
	for _, image := range [...]*item.Encoded{&r.New, &r.Old} {
		if *image == nil {
			continue
		}
		if grown, ok := image.AppendSelected(*buf, s.names); ok {
			*image, *buf = grown[len(*buf):], grown
		}
	}
	return !bytes.Equal(r.New, r.Old)
}
