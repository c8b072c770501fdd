package logkeys

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"strings"
	"testing"
	"testing/slogtest"
)

type lazyGroup struct{}

func (lazyGroup) LogValue() slog.Value { return slog.GroupValue(slog.Int("level", 1)) }

func TestRepeatedKeysAreRenamed(t *testing.T) {
	var out bytes.Buffer
	// The cases share a logger, so keys that leak from one into another fail the test.
	base := slog.New(Unique(slog.NewJSONHandler(&out, nil))).With("node", "a")
	for name, c := range map[string]struct {
		logger *slog.Logger
		args   []any
		want   string
	}{
		"built-in keys":    {base, []any{"level", 1, "msg", 2, "time", 3}, `"level_2":1,"msg_2":2,"time_2":3`},
		"logger's key":     {base, []any{"node", 1}, `"node_2":1`},
		"derived logger":   {base.With("node", 1), []any{"node", 2}, `"node_2":1,"node_3":2`},
		"suffix in use":    {base, []any{"node_2", 1, "node", 2}, `"node_2":1,"node_3":2`},
		"missing keys":     {base, []any{1, 2}, `"!BADKEY":1,"!BADKEY_2":2`},
		"invalid UTF-8":    {base, []any{"\xfe", 1, "\xff", 2}, "\"\ufffd\":1,\"\ufffd_2\":2"},
		"empty attributes": {base, []any{slog.Attr{}, slog.Attr{}, "", []int{1}}, `"":[1]`},
		"inlined group":    {base, []any{"", lazyGroup{}}, `"level_2":1`},
		"nested group":     {base, []any{slog.Group("g", "node", 1, "node", 2)}, `"g":{"node":1,"node_2":2}`},
		"open group":       {base.WithGroup("node").With("msg", 1), []any{"msg", 2}, `"node_2":{"msg":1,"msg_2":2}`},
	} {
		out.Reset()
		c.logger.Warn("m", c.args...)
		if want := `"level":"WARN","msg":"m","node":"a",` + c.want + "}\n"; !strings.HasSuffix(out.String(), want) {
			t.Errorf("%s: got %swant suffix %s", name, &out, want)
		}
	}
}

func TestHandlerContract(t *testing.T) {
	var out bytes.Buffer
	slogtest.Run(t, func(*testing.T) slog.Handler {
		out.Reset()
		return Unique(slog.NewJSONHandler(&out, nil))
	}, func(t *testing.T) (record map[string]any) {
		if err := json.Unmarshal(out.Bytes(), &record); err != nil {
			t.Fatal(err)
		}
		return record
	})
}
