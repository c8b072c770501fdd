package lsm

import (
	"os"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
)

func TestOnlyTheTestedVersionsAreAccepted(t *testing.T) {
	must.Succeed(t, CheckVersion())
	must.Succeed(t, checkVersions(nil)) // by the paths of the source files
	for _, d := range dependencies {
		t.Run(d.name, func(t *testing.T) { testVersionCheck(t, d) })
	}
}

func TestUntestedVersionIsRefusedWithARemedy(t *testing.T) {
	for name, module := range map[string]string{"Badger": "github.com/dgraph-io/badger/v4", "Ristretto": "github.com/dgraph-io/ristretto/v2"} {
		err := checkVersions([]*debug.Module{{Path: module, Version: "v4.99.0"}})
		if err == nil || !strings.Contains(err.Error(), "requires "+name+" v") || !strings.Contains(err.Error(), "`replace "+module+" => "+module+" v") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func testVersionCheck(t *testing.T, d dependency) {
	file := d.dir + "/source.go"
	module := func(version string, replace *debug.Module) []*debug.Module {
		return []*debug.Module{{Path: d.module, Version: version, Replace: replace}}
	}
	vendored := func(version string) string {
		dir := t.TempDir()
		must.Succeed(t, os.WriteFile(dir+"/modules.txt", []byte("# "+d.module+" "+version+"\n"), 0o600))
		return dir + "/" + d.module + file
	}
	for _, c := range []struct {
		modules         []*debug.Module
		source, refusal string
	}{
		{modules: module(d.testedVersion, nil)},
		{modules: module("v4.99.0", nil), refusal: "built with v4.99.0"},
		{modules: module("v4.99.0", module(d.testedVersion, nil)[0])},
		{modules: module(d.testedVersion, &debug.Module{Path: "example.com/fork", Version: d.testedVersion}), refusal: "example.com/fork"},
		{source: "/mod/" + d.module + "@" + d.testedVersion + file},
		{source: d.module + "@v4.99.0" + file, refusal: "built with v4.99.0"},
		{source: "/src/copy" + file, refusal: "an unknown version in /src/copy:"},
		{source: vendored(d.testedVersion)},
		{source: vendored("v4.99.0 => " + d.module + " " + d.testedVersion)},
		{source: vendored(d.testedVersion + " => ../fork"), refusal: "../fork"},
	} {
		if err := d.check(c.modules, c.source); (err != nil) != (c.refusal != "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
