package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestTables(t *testing.T) {
	list := func(names ...string) func(io.Writer) error {
		return func(out io.Writer) error {
			return PrintList(out, names, "No names.", "NAME\tBYTES", func(name string) []any { return []any{name, len(name)} })
		}
	}
	for want, show := range map[string]func(io.Writer) error{
		"No names.\n":                           list(),
		"NAME    BYTES\norders  6\n%d      2\n": list("orders", "%d"),
		"NAME                BYTES\n" + `\u0009\u000a\u001b  3` + "\n": list("\t\n\x1b"),
		"Name:   a\nState:  -\n": func(out io.Writer) error { return PrintFields(out, [][2]string{{"Name", "a"}, {"State", ""}}) },
		"1\n2\n":                 func(out io.Writer) error { return PrintJSONLines(out, "", 1, 2) },
		`{"late":1}` + "\n":      func(out io.Writer) error { return PrintJSONLines(out, "late", 1) },
	} {
		var out strings.Builder
		if err := show(&out); err != nil || out.String() != want {
			t.Errorf("got %q, %v; want %q", &out, err, want)
		}
	}
}

func TestNarrateKeepsTextOutOfJSON(t *testing.T) {
	failed := errors.New("failed")
	for flag, want := range map[string][2]string{"false": {"working", ""}, "true": {"{\n  \"ok\": false\n}\n", "working"}} {
		var out, progress strings.Builder
		cmd := new(cobra.Command)
		cmd.SetOut(&out)
		cmd.SetErr(&progress)
		JSONFlag(cmd)
		if err := cmd.Flags().Set("json", flag); err != nil {
			t.Fatal(err)
		}
		err := Narrate(cmd, func(text io.Writer) (any, error) {
			fmt.Fprint(text, "working")
			return Object{"ok": false}, failed
		})
		if got := [2]string{out.String(), progress.String()}; got != want || !errors.Is(err, failed) {
			t.Errorf("--json=%s: got %q, %v; want %q", flag, got, err, want)
		}
	}
}
