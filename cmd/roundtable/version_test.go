package main

import (
	"os"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
)

func TestDescribeBuild(t *testing.T) {
	const hash = "0123456789abcdef0123456789abcdef01234567"
	clean := []debug.BuildSetting{{Key: "vcs.revision", Value: hash}, {Key: "vcs.modified", Value: "false"}}
	changed := []debug.BuildSetting{{Key: "vcs.revision", Value: hash}, {Key: "vcs.modified", Value: "true"}}
	for _, c := range []struct {
		name, given, commit, module string
		settings                    []debug.BuildSetting
		want                        string
	}{
		{name: "source archive", module: "(devel)", want: "v1.2.3"},
		{name: "no build information", want: "v1.2.3"},
		{name: "clone without tags", module: "v0.0.0-20260102030405-0123456789ab", settings: clean, want: "v1.2.3 0123456789ab"},
		{name: "after an earlier tag", module: "v1.1.1-0.20260102030405-0123456789ab", settings: clean, want: "v1.2.3 0123456789ab"},
		{name: "at the tag", module: "v1.2.3", settings: clean, want: "v1.2.3 0123456789ab"},
		{name: "changed files", module: "v1.2.3+dirty", settings: changed, want: "v1.2.3+dirty 0123456789ab"},
		{
			name: "after the tag", module: "v1.2.4-0.20260102030405-0123456789ab+dirty", settings: changed,
			want: "v1.2.4-0.20260102030405-0123456789ab+dirty 0123456789ab",
		},
		{name: "module at a commit", module: "v0.0.0-20260102030405-0123456789ab", want: "v1.2.3 0123456789ab"},
		{name: "make release", given: "v2.0.0-rc.1", commit: hash, module: "(devel)", want: "v2.0.0-rc.1 0123456789ab"},
	} {
		info := &debug.BuildInfo{Main: debug.Module{Version: c.module}, Settings: c.settings}
		if got := describeBuild("1.2.3", c.given, c.commit, info); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

// Some file formats cannot read the version from the file VERSION.
func TestOneVersion(t *testing.T) {
	number := strings.TrimSpace(versionFile)
	if !regexp.MustCompile(`^\d+\.\d+\.\d+$`).MatchString(number) {
		t.Fatalf("VERSION has %q, want three numbers such as 1.2.3", number)
	}
	if got := version(); !strings.HasPrefix(got, "v"+number) {
		t.Errorf("the binary reports %q, but VERSION has %s", got, number)
	}
	for _, place := range []struct{ file, pattern string }{
		{"CHANGELOG.md", `^## (\d[^:]*):`},
		{"deploy/kubernetes/roundtable/Chart.yaml", `^version: (.*)`},
		{"deploy/kubernetes/roundtable/Chart.yaml", `^appVersion: "(.*)"`},
		{"deploy/kubernetes/roundtable/values.yaml", `^  tag: v(.*)-nonroot$`},
		{"deploy/npm/package.json", `^  "version": "(.*)"`},
		{"deploy/python/pyproject.toml", `^version = "(.*)"`},
	} {
		text := string(must.Get(os.ReadFile("../../" + place.file)))
		if m := regexp.MustCompile("(?m)" + place.pattern).FindStringSubmatch(text); m == nil || m[1] != number {
			t.Errorf("%s has %q for %s, but VERSION has %s", place.file, m, place.pattern, number)
		}
	}
}
