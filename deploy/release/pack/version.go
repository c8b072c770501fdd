package main

import (
	"fmt"
	"regexp"
	"strings"
)

var (
	semanticVersion = regexp.MustCompile(`^v?(\d+\.\d+\.\d+)((?:-[0-9A-Za-z]+(?:[.-][0-9A-Za-z]+)*)?)$`)
	// A pre-release, the commits since a tag as git describe counts them, and anything else.
	versionSuffix = regexp.MustCompile(`^(?:-(alpha|beta|rc)\.?(\d+)\b)?(?:-(\d+)-(g[0-9a-f]+)\b)?(.*)$`)
	commitDay     = regexp.MustCompile(`^-\d{8}$`)
	preReleases   = map[string]string{"alpha": "a", "beta": "b", "rc": "rc"}
)

// pythonVersion converts a semantic version, which npm takes as it is, to the form of PEP 440.
func pythonVersion(version string) (string, error) {
	parts := semanticVersion.FindStringSubmatch(version)
	if parts == nil {
		return "", fmt.Errorf("VERSION %q must look like v1.2.3 or v1.2.3-rc.1", version)
	}
	result, suffix := parts[1], parts[2]
	if commitDay.MatchString(suffix) {
		return result + ".dev" + suffix[1:], nil
	}
	parts = versionSuffix.FindStringSubmatch(suffix)
	result += preReleases[parts[1]] + parts[2]
	if parts[3] != "" {
		result += ".post" + parts[3]
	}
	if local := strings.Trim(strings.ReplaceAll(parts[4]+parts[5], "-", "."), "."); local != "" {
		result += "+" + strings.ToLower(local)
	}
	return result, nil
}
