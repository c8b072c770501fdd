package bugreport

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// ringBytes bounds the memory of a ring, and fieldBytes the text of one field.
	ringBytes  = 512 << 10
	fieldBytes = 8 << 10
	// fieldOverhead is about what a field takes beside its text.
	fieldOverhead = 64
)

// Log holds the recent log lines of a process. They are redacted only for a report, which keeps
// logging cheap. It is safe for concurrent use.
type Log struct {
	mu    sync.Mutex
	count uint64
	// Routine lines never displace warnings and errors.
	routine, warnings ring
}

type ring struct {
	lines []*line
	bytes int
}

type line struct {
	number  uint64
	bytes   int
	time    time.Time
	level   slog.Level
	message string
	fields  []field
}

type field struct{ group, name, text string }

// Record returns a logger that also keeps what it logs, and the Log that has it. It does not wrap
// a logger twice.
func Record(logger *slog.Logger) (*slog.Logger, *Log) {
	h, ok := logger.Handler().(recorder)
	if !ok {
		h = recorder{Handler: logger.Handler(), log: new(Log)}
	}
	return slog.New(h), h.log
}

type recorder struct {
	slog.Handler
	log    *Log
	group  string
	fields []field
}

func (h recorder) Handle(ctx context.Context, r slog.Record) error {
	l := &line{time: r.Time, level: r.Level, message: truncate(r.Message), fields: slices.Clip(h.fields)}
	for a := range r.Attrs {
		l.fields = appendFields(l.fields, h.group, a)
	}
	h.log.add(l)
	return h.Handler.Handle(ctx, r)
}

func (h recorder) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.fields = appendFields(slices.Clip(h.fields), h.group, attrs...)
	h.Handler = h.Handler.WithAttrs(attrs)
	return h
}

func (h recorder) WithGroup(name string) slog.Handler {
	h.Handler, h.group = h.Handler.WithGroup(name), subgroup(h.group, name)
	return h
}

func subgroup(group, name string) string {
	if name == "" {
		return group
	}
	return group + name + "."
}

func appendFields(to []field, group string, attrs ...slog.Attr) []field {
	for _, a := range attrs {
		switch v := a.Value.Resolve(); {
		case v.Kind() == slog.KindGroup:
			to = appendFields(to, subgroup(group, a.Key), v.Group()...)
		case a.Key == "panic", a.Key == "cause":
			to = append(to, field{group, a.Key, describePanic(v.Any())})
		case v.Kind() == slog.KindAny && isBytes(v.Any()):
			to = append(to, field{group, a.Key, redacted})
		case a.Key != "":
			to = append(to, field{group, a.Key, truncate(v.String())})
		}
	}
	return to
}

func isBytes(v any) bool {
	t := reflect.TypeOf(v)
	return t != nil && t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8
}

// describePanic keeps only the runtime's own messages. Any other value may be an item.
func describePanic(cause any) string {
	if err, ok := cause.(runtime.Error); ok {
		return err.Error()
	}
	return fmt.Sprintf("%s of type %T", redacted, cause)
}

// truncate returns a copy. It cuts between words, because half a secret would not be recognized.
func truncate(text string) string {
	if len(text) <= fieldBytes {
		return strings.Clone(text)
	}
	return text[:strings.LastIndexAny(text[:fieldBytes], " \n")+1] + "[truncated]"
}

func (l *Log) add(next *line) {
	next.bytes = len(next.message) + 2*fieldOverhead
	for _, f := range next.fields {
		next.bytes += len(f.text) + fieldOverhead
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count++
	next.number = l.count
	r := &l.routine
	if next.level >= slog.LevelWarn {
		r = &l.warnings
	}
	r.lines, r.bytes = append(r.lines, next), r.bytes+next.bytes
	for r.bytes > ringBytes {
		r.bytes -= r.lines[0].bytes
		r.lines[0] = nil
		r.lines = r.lines[1:]
	}
}

// write uses the format of a node's text log.
func (l *Log) write(w io.Writer, r *redactor) error {
	l.mu.Lock()
	lines, count := slices.Concat(l.routine.lines, l.warnings.lines), l.count
	l.mu.Unlock()
	slices.SortFunc(lines, func(a, b *line) int { return cmp.Compare(a.number, b.number) })
	if _, err := fmt.Fprintf(w, "# %d of the %d lines since the node started\n", len(lines), count); err != nil {
		return err
	}
	out := slog.NewTextHandler(w, nil)
	for _, line := range lines {
		record := slog.NewRecord(line.time, line.level, r.text(line.message), 0)
		for _, f := range line.fields {
			record.AddAttrs(slog.String(f.group+f.name, r.field(f.name, f.text)))
		}
		if err := out.Handle(context.Background(), record); err != nil {
			return err
		}
	}
	return nil
}
