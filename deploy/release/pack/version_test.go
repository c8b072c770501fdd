package main

import "testing"

func TestPythonVersion(t *testing.T) {
	for version, want := range map[string]string{
		"v1.2.3":                  "1.2.3",
		"1.2.3":                   "1.2.3",
		"v0.0.0-20260102":         "0.0.0.dev20260102",
		"v1.2.3-rc.1":             "1.2.3rc1",
		"v1.2.3-beta2":            "1.2.3b2",
		"v1.2.3-14-g0a1b2c3d":     "1.2.3.post14+g0a1b2c3d",
		"v1.2.3-rc.1-2-g0a1b2c3d": "1.2.3rc1.post2+g0a1b2c3d",
		"v1.2.3-Acme-build.7":     "1.2.3+acme.build.7",
		"":                        "",
		"v1.2":                    "",
		"v1.2.3-":                 "",
		"v1.2.3-a/b":              "",
	} {
		if got, err := pythonVersion(version); got != want || (err != nil) != (want == "") {
			t.Errorf("pythonVersion(%q) = %q, %v; want %q", version, got, err, want)
		}
	}
}
