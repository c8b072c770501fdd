package lsm

import (
	"os"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
)

func TestOnlyTheTestedBadgerIsAccepted(t *testing.T) {
	must.Succeed(t, CheckVersion())
	module := func(version string, replace *debug.Module) []*debug.Module {
		return []*debug.Module{{Path: badgerModule, Version: version, Replace: replace}}
	}
	vendored := func(version string) string {
		dir := t.TempDir()
		must.Succeed(t, os.WriteFile(dir+"/modules.txt", []byte("# "+badgerModule+" "+version+"\n"), 0o600))
		return dir + "/" + badgerModule + "/db.go"
	}
	for _, c := range []struct {
		modules         []*debug.Module
		source, refusal string
	}{
		{modules: module(testedVersion, nil)},
		{modules: module("v4.99.0", nil), refusal: "built with v4.99.0"},
		{modules: module("v4.99.0", module(testedVersion, nil)[0])},
		{modules: module(testedVersion, &debug.Module{Path: "example.com/fork", Version: testedVersion}), refusal: "example.com/fork"},
		{source: "/mod/" + badgerModule + "@" + testedVersion + "/db.go"},
		{source: badgerModule + "@v4.99.0/db.go", refusal: "built with v4.99.0"},
		{source: "/src/badger/db.go", refusal: "an unknown version in /src/badger"},
		{source: vendored(testedVersion)},
		{source: vendored("v4.99.0 => " + badgerModule + " " + testedVersion)},
		{source: vendored(testedVersion + " => ../fork"), refusal: "../fork"},
	} {
		if err := checkVersion(c.modules, c.source); (err != nil) != (c.refusal != "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
