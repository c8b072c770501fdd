package main

import (
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

const (
	mit = `Permission is hereby granted, free of charge, to any person obtaining
a copy of this software and associated documentation files (the "Software"), to deal`
	bsd = ` 2. Redistributions in binary form must reproduce the above copyright notice, this list of conditions and
    the following disclaimer in the documentation and/or other materials provided with the distribution.
`
	bsd3 = bsd + " 3. Neither the name of the copyright holder nor"
	gpl  = "GNU GENERAL PUBLIC LICENSE\nEveryone is permitted to copy and distribute verbatim copies of this license"
)

func tree(files map[string]string) fstest.MapFS {
	result := fstest.MapFS{}
	for name, text := range files {
		result[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return result
}

func TestIdentify(t *testing.T) {
	apache, err := os.ReadFile("../../../LICENSE")
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		string(apache):                    "Apache-2.0",
		mit:                               "MIT",
		bsd + "THIS SOFTWARE IS PROVIDED": "BSD-2-Clause",
		bsd3:                              "BSD-3-Clause",
		mit + "\n" + bsd3:                 "BSD-3-Clause MIT",
		"Mozilla Public License, version 2.0\n\n1. Definitions": "MPL-2.0",
		bsd + " 3. All advertising materials mentioning":        "",
		"Change License: Mozilla Public License, version 2.0":   "",
		"Commons Clause\n" + string(apache):                     "",
		mit + "\n" + gpl:                                        "",
		"All rights reserved.":                                  "",
	} {
		if got := strings.Join(identify(text), " "); got != want {
			t.Errorf("identify(%.300q) = %q, want %q", text, got, want)
		}
	}
}

func TestModuleWithoutAcceptedLicense(t *testing.T) {
	for _, c := range []struct {
		files map[string]string
		want  string
	}{
		{map[string]string{"a.go": "", "NOTICE": mit}, "m v1: no license file found"},
		{map[string]string{"copied/LICENSE": mit}, "m v1: no license file found"},
		{map[string]string{"LICENSE": ""}, "m v1: LICENSE is not an accepted license"},
		{map[string]string{"LICENSE": mit, "copied/COPYING": gpl}, "m v1: copied/COPYING is not an accepted license"},
	} {
		m := component{name: "m", version: "v1"}
		if err := m.readModule(tree(c.files)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: got %v, want %q", c.files, err, c.want)
		}
	}
	if _, err := libraries(tree(map[string]string{"VERSIONS": "@a/b@1.0.0"})); err == nil || !strings.Contains(err.Error(), "a-b.LICENSE") {
		t.Errorf("a library without a license file: got %v", err)
	}
}

func TestNotices(t *testing.T) {
	m := component{name: "m", version: "v1", source: "there"}
	err := m.readModule(tree(map[string]string{
		"LICENSE.md": mit, "NOTICE": "by us", "copied/LICENSE-BSD": bsd3, "other/LICENSE": mit,
		"testdata/LICENSE": gpl, "license-check.yml": "", "notice.go": "",
	}))
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := writeNotices(&out, []component{m}); err != nil {
		t.Fatal(err)
	}
	const entry = "\nm v1\n  License: BSD-3-Clause AND MIT\n  Source: there\n" +
		"  LICENSE.md: text 1\n  NOTICE: text 2\n  copied/LICENSE-BSD: text 3\n  other/LICENSE: text 1\n\n"
	for _, want := range []string{entry, mit, bsd3, "text 2 " + strings.Repeat("=", 40) + "\n\nby us\n"} {
		if strings.Count(out.String(), want) != 1 {
			t.Errorf("want %q once in\n%s", want, &out)
		}
	}
}

// A new library of the console must come with its license. e2e/testkit checks the binary's modules.
func TestConsoleLibraries(t *testing.T) {
	all, err := libraries(os.DirFS("../../../region/admin/console/static/vendor"))
	if err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(all, func(c component) bool { return c.name == "preact" && slices.Equal(c.licenses, []string{"MIT"}) }) {
		t.Error("Preact is not listed under the MIT license")
	}
}
