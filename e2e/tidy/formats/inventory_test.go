package formats

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestEncodedStructsAreFound(t *testing.T) {
	const source = `package p

import "encoding/json"

func encode(v any) { json.Marshal(v) }

type method[T any] struct{ merge func([]box[T]) any }
type box[T any] struct{}

func (m method[T]) call(body []byte) (v T) {
	switch p := any(&v).(type) {
	default:
		json.Unmarshal(body, p)
	}
	encode(m.merge(nil))
	return v
}

type sink interface{ put(key int, v any) }
type file struct{}

func (file) put(_ int, v any) { encode(v) }

type common struct{ Embedded bool }
type first struct {
	common
	Next *first 'json:"next,omitempty"'
	Skipped int 'json:"-"'
	private int
}
type second first
type unused struct{ Tagged []byte 'json:"tagged"' }

func f(s sink) {
	type local struct{ Payload any }
	encode(local{struct{ InField int }{}})
	encode(map[string]any{"k": struct{ InMap int }{}})
	encode(first{})
	encode(second{})
	s.put(0, struct{ ByInterface int }{})
	_ = method[struct{ Argument int }]{merge: func([]box[struct{ Argument int }]) any { return struct{ Returned int }{} }}
	var _ any = struct{ NotEncoded int }{}
}`
	p := newProgram(exportData("encoding/json"))
	p.check("p", p.parse("p.go", []byte(strings.ReplaceAll(source, "'", "`"))))
	var got []string
	for line := range maps.Keys(takeInventory(p).shapes) {
		got = append(got, strings.TrimPrefix(regexp.MustCompile(`#\w+`).ReplaceAllString(line, "#"), "json # "))
	}
	slices.Sort(got)
	want := []string{
		"{Argument int}", "{ByInterface int}", "{Embedded bool; next,omitempty *#}", "{InField int}",
		"{InMap int}", "{Payload any}", "{Returned int}", "{tagged []uint8}",
	}
	if !slices.Equal(got, want) {
		t.Errorf("found %q, want %q", got, want)
	}
}
