package destination

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"strings"
)

// ParsePairs reads settings of the form NAME=VALUE. An entry may hold several, separated by commas or white
// space. Its errors quote only valid names, because a value may be secret.
func ParsePairs(entries []string, namePattern *regexp.Regexp) (map[string]string, error) {
	pairs := map[string]string{}
	for entry := range strings.FieldsSeq(strings.ReplaceAll(strings.Join(entries, " "), ",", " ")) {
		name, value, _ := strings.Cut(entry, "=")
		switch {
		case !namePattern.MatchString(name) || value == "":
			return nil, errors.New("an entry lacks a valid name or a value")
		case pairs[name] != "":
			return nil, fmt.Errorf("%s is given twice", name)
		}
		pairs[name] = value
	}
	return pairs, nil
}

// NamedFiles returns the paths in a flag's entries of the form NAME=PATH, as Flags.SecretFiles does.
func NamedFiles(flag string, entries []string) map[string]string {
	files := map[string]string{}
	for _, entry := range entries {
		name, path, _ := strings.Cut(entry, "=")
		files[flag+" "+name] = path
	}
	return files
}

// IsLoopback reports whether a host name or IP address, without a port, always means this machine.
func IsLoopback(host string) bool {
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}
