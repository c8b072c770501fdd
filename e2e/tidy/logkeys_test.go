package tidy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// loggerKeys lists the keys that the loggers in a folder already carry, and the package
// that adds them with Logger.With.
var loggerKeys = []struct {
	folder, addedBy string
	keys            []string
}{
	{"cluster", "cluster/node", []string{"region", "node"}},
	{"storage", "cluster/node", []string{"region", "node"}},
	{"cluster/raft/group", "cluster/raft/group", []string{"group", "peer"}},
	{"replication/sender", "replication/sender", []string{"table", "group"}},
}

// firstAttribute maps the methods of slog.Logger to the index of their first attribute.
var firstAttribute = map[string]int{
	"With": 0, "Debug": 1, "Info": 1, "Warn": 1, "Error": 1, "Log": 3, "LogAttrs": 3,
	"DebugContext": 2, "InfoContext": 2, "WarnContext": 2, "ErrorContext": 2,
}

// The binary renames a repeated key to key_2, which parses but does not say what it holds.
func TestLogKeysAreNotRepeated(t *testing.T) {
	for _, s := range sources(t) {
		if s.test || s.made || within(s.dir, "e2e") {
			continue
		}
		for n := range ast.Preorder(s.file) {
			for _, key := range repeatedLogKeys(s.dir, n) {
				t.Errorf("%s:%d: the log record already has the key %q: use a specific one, such as peer_node, remote_region or cluster_version",
					s.name, fset.Position(n.Pos()).Line, key)
			}
		}
	}
}

func TestRepeatedLogKeysAreDetected(t *testing.T) {
	for _, c := range []struct{ dir, call, want string }{
		{"region", `l.Info("m", "level", 7, "node", n)`, "level"},
		{"region", `l.Info("time", "kind", "level", key, "msg")`, ""},
		{"region", `l.Log(ctx, level, "m", slog.Int("time", 1), "a", 1, "a", 2)`, "time a"},
		{"cluster/node", `l.With("node", n)`, ""},
		{"cluster/node", `l.Warn("m", "node", n, "peer", p)`, "node"},
		{"cluster/raft/group", `l.With("region", r, "peer", p)`, "region"},
		{"cluster/raft/group", `l.WarnContext(ctx, "m", "peer", p)`, "peer"},
		{"cluster", `err.Error()`, ""},
	} {
		call, err := parser.ParseExpr(c.call)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(repeatedLogKeys(c.dir, call), " "); got != c.want {
			t.Errorf("%s in %s: got %q, want %q", c.call, c.dir, got, c.want)
		}
	}
}

// repeatedLogKeys returns the keys that n repeats, if it is a logging call in package dir.
func repeatedLogKeys(dir string, n ast.Node) (repeated []string) {
	call, ok := n.(*ast.CallExpr)
	if !ok {
		return nil
	}
	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return nil
	}
	first, ok := firstAttribute[method.Sel.Name]
	if !ok || first > len(call.Args) {
		return nil
	}
	used := []string{"time", "level", "msg"}
	for _, l := range loggerKeys {
		if within(dir, l.folder) && (method.Sel.Name != "With" || dir != l.addedBy) {
			used = append(used, l.keys...)
		}
	}
	for _, key := range literalKeys(call.Args[first:]) {
		if slices.Contains(used, key) {
			repeated = append(repeated, key)
		}
		used = append(used, key)
	}
	return repeated
}

// literalKeys returns the literal keys among key-value pairs and slog.Attr constructors.
func literalKeys(args []ast.Expr) (keys []string) {
	for i := 0; i < len(args); i++ {
		key := args[i]
		if attr, ok := key.(*ast.CallExpr); ok && len(attr.Args) > 0 && strings.HasPrefix(types.ExprString(attr.Fun), "slog.") {
			key = attr.Args[0]
		} else {
			i++ // skip the value
		}
		if literal, ok := key.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			text, _ := strconv.Unquote(literal.Value)
			keys = append(keys, text)
		}
	}
	return keys
}
