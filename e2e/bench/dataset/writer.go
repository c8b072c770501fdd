package dataset

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"strconv"
)

// writer builds an item. Each attribute ends with a comma. Elements of lists have no name.
type writer struct {
	Item
	version, depth int
	// table is common to all items, fixed to all versions of this item, and changing belongs to this version.
	table, fixed, changing source
}

func newWriter(table source, n, version, capacity int) writer {
	fixed := table.at(n)
	return writer{Item: Item{JSON: append(make([]byte, 0, capacity), '{')}, version: version, table: table, fixed: fixed, changing: fixed.at(version)}
}

func (w *writer) raw(s string) { w.JSON = append(w.JSON, s...) }

func (w *writer) begin(name, prefix string, size int) {
	if name != "" {
		w.raw(`"`)
		w.raw(name)
		w.raw(`":`)
	}
	w.raw(prefix)
	w.Size += len(name) + size + min(w.depth, 1)
}

func (w *writer) text(name, value string) {
	w.begin(name, `{"S":"`, len(value))
	w.raw(value)
	w.raw(`"},`)
}

func (w *writer) keys(pk, sk, indexPK, indexSK string) {
	w.PK, w.SK, w.IndexPK = pk, sk, indexPK
	w.text("pk", pk)
	w.text("sk", sk)
	w.text("gpk", indexPK)
	w.text("gsk", indexSK)
}

// number writes n divided by ten to the power of places.
func (w *writer) number(name string, n, places int) {
	var buffer [24]byte
	digits := strconv.AppendInt(buffer[:0], int64(n), 10)
	w.begin(name, `{"N":"`, 1+(len(bytes.Trim(digits, "-0"))+1)/2)
	w.JSON = append(w.JSON, digits...)
	if places > 0 {
		w.raw("e-")
		w.raw(decimal[places : places+1])
	}
	w.raw(`"},`)
}

func (w *writer) flag(name string, value bool) {
	w.begin(name, `{"BOOL":`, 1)
	w.raw(strconv.FormatBool(value))
	w.raw("},")
}

func (w *writer) randomBytes(name string, r *source, n int) {
	value := make([]byte, 0, n+8)
	for len(value) < n {
		value = binary.LittleEndian.AppendUint64(value, r.next())
	}
	w.begin(name, `{"B":"`, n)
	w.JSON = base64.StdEncoding.AppendEncode(w.JSON, value[:n])
	w.raw(`"},`)
}

func (w *writer) object(name string, members func()) { w.nest(name, `{"M":{`, "}},", members) }
func (w *writer) list(name string, elements func())  { w.nest(name, `{"L":[`, "]},", elements) }

// nest needs at least one element.
func (w *writer) nest(name, prefix, suffix string, elements func()) {
	w.begin(name, prefix, 3)
	w.depth++
	elements()
	w.depth--
	w.JSON = append(w.JSON[:len(w.JSON)-1], suffix...)
}

// status changes with each version.
func (w *writer) status(initial string) {
	if w.version > 0 {
		initial = w.changing.oneOf("DELIVERED", "SHIPPED", "CONFIRMED", "CANCELLED")
	}
	w.text("status", initial)
}

// metadata writes what an object mapper adds to each item.
func (w *writer) metadata(kind string, created int64) {
	at := timestamp(created)
	w.text("entityType", kind)
	w.text("createdAt", at)
	if w.version > 0 {
		at = timestamp(created + int64(w.changing.below(30*86_400))*1000 + int64(w.changing.below(1000)))
	}
	w.text("updatedAt", at)
	w.number("version", w.version+1, 0)
}

// expiry is ten years after a time.
func (w *writer) expiry(ms int64) { w.number("ttl", int(ms/1000)+10*365*86_400, 0) }
