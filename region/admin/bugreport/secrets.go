package bugreport

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

const (
	// minSecret is the length from which a secret is searched for. A shorter one would match ordinary words.
	minSecret = 6
	// minToken is the length from which a part of a secret URL's path or query counts as a secret itself.
	minToken = 16
)

var (
	secretVariable = regexp.MustCompile(`(?i)SECRET|TOKEN|PASSW|KEY|HEADERS`)
	pathVariable   = regexp.MustCompile(`_(FILE|TLS_KEY|FUNCTION_HEADERS)$`)
	urlPassword    = regexp.MustCompile(`://[^:/@]*:(.*)@|(?i:password)=([^&\s]+)`)
)

// knownSecrets returns the secrets of the settings and the environment, longest first. They are
// removed wherever they occur, as in the response of a server that repeats a header.
func knownSecrets(settings, secretSettings map[string][]string, environment []string) (all []string) {
	for _, values := range settings {
		all = append(all, passwords(values...)...)
	}
	for _, values := range secretSettings {
		all = slices.Concat(all, values, passwords(values...))
		for _, v := range values {
			_, address, _ := strings.Cut(v, "://")
			_, path, _ := strings.Cut(address, "/")
			parts := strings.FieldsFunc(path, func(r rune) bool { return strings.ContainsRune("/?&=#", r) })
			all = append(all, slices.DeleteFunc(parts, func(s string) bool { return len(s) < minToken })...)
		}
	}
	for _, entry := range environment {
		name, value, _ := strings.Cut(entry, "=")
		all = append(all, passwords(value)...)
		if secretVariable.MatchString(name) && !pathVariable.MatchString(name) {
			all = append(all, value)
			if strings.HasSuffix(name, "_HEADERS") {
				all = append(all, headerValues(value)...)
			}
		}
	}
	for _, secret := range all {
		all = append(all, unescape(secret))
	}
	slices.SortFunc(all, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	return slices.DeleteFunc(all, func(s string) bool { return len(s) < minSecret })
}

func passwords(urls ...string) (all []string) {
	for _, u := range urls {
		for _, match := range urlPassword.FindAllStringSubmatch(u, -1) {
			all = append(all, match[1:]...)
		}
	}
	return all
}

// headerValues parses OpenTelemetry's name=value,name=value. It returns each value with and
// without a scheme such as Bearer.
func headerValues(headers string) (all []string) {
	for header := range strings.SplitSeq(headers, ",") {
		_, value, _ := strings.Cut(header, "=")
		value = strings.TrimSpace(value)
		_, token, _ := strings.Cut(unescape(value), " ")
		all = append(all, value, token)
	}
	return all
}

func unescape(text string) string {
	if plain, err := url.PathUnescape(text); err == nil {
		return plain
	}
	return text
}
