// Package logkeys keeps the keys of a log record unique. The handlers of log/slog
// write every attribute they are given, and most parsers keep only the last value of a
// repeated key, so an attribute named "level" would replace the record's severity.
package logkeys

import (
	"context"
	"log/slog"
	"maps"
	"strconv"
)

// Unique returns a handler that renames repeated keys before passing records to next.
// The first use of a key keeps its name; later ones become key_2, key_3 and so on, so
// no value is lost. The built-in keys time, level and msg count as already used.
func Unique(next slog.Handler) slog.Handler {
	return &handler{next, keySet{slog.TimeKey: true, slog.LevelKey: true, slog.MessageKey: true}}
}

type handler struct {
	next slog.Handler
	used keySet // keys of the innermost open group; read-only, as handlers are shared
}

func (h *handler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.next.Enabled(ctx, level)
}

func (h *handler) Handle(ctx context.Context, r slog.Record) error {
	attrs := make([]slog.Attr, 0, r.NumAttrs())
	for a := range r.Attrs {
		attrs = append(attrs, a)
	}
	out := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	out.AddAttrs(maps.Clone(h.used).rename(attrs)...)
	return h.next.Handle(ctx, out)
}

func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	used := maps.Clone(h.used)
	return &handler{h.next.WithAttrs(used.rename(attrs)), used}
}

func (h *handler) WithGroup(name string) slog.Handler {
	if name == "" {
		return h
	}
	return &handler{h.next.WithGroup(h.used.unused(name)), keySet{}}
}

// keySet holds the keys of one JSON object.
type keySet map[string]bool

// unused returns key, with a suffix if it is in s.
func (s keySet) unused(key string) string {
	// JSON encodes every invalid byte as U+FFFD, which can make different keys equal.
	key = string([]rune(key))
	name := key
	for n := 2; s[name]; n++ {
		name = key + "_" + strconv.Itoa(n)
	}
	return name
}

// rename returns a copy of attrs with unique keys, and adds those keys to s.
func (s keySet) rename(attrs []slog.Attr) []slog.Attr {
	out := make([]slog.Attr, 0, len(attrs))
	for _, a := range attrs {
		a.Value = a.Value.Resolve()
		switch group := a.Value.Kind() == slog.KindGroup; {
		case group && a.Key == "": // slog inlines a group without a name
			out = append(out, s.rename(a.Value.Group())...)
			continue
		case group:
			a.Value = slog.GroupValue(keySet{}.rename(a.Value.Group())...)
		case a.Equal(slog.Attr{}): // slog omits it
			continue
		}
		a.Key = s.unused(a.Key)
		s[a.Key] = true
		out = append(out, a)
	}
	return out
}
