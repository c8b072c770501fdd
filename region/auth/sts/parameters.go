package sts

import (
	"net/url"
	"regexp"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// maxChainedDuration limits a session that is started from another session.
const maxChainedDuration = time.Hour

// parameters are common to all ways to assume a role.
var parameters = []string{"Action", "Version", "RoleArn", "RoleSessionName", "DurationSeconds", "Policy"}

// constraints are the limits of the STS API reference, in characters.
var constraints = []struct {
	name     string
	required bool
	min, max int
	pattern  *regexp.Regexp
}{
	{"RoleArn", true, 20, 2048, nil},
	{"RoleSessionName", true, 2, 64, regexp.MustCompile(`^[\w+=,.@-]*$`)},
	{"WebIdentityToken", true, 4, 20000, nil},
	{"ExternalId", false, 2, 1224, regexp.MustCompile(`^[\w+=,.@:/-]*$`)},
	{"Policy", false, 1, 2048, regexp.MustCompile(`^[\t\n\r\x20-\xFF]*$`)},
}

// validate checks the parameters of an operation that takes the common ones and extra. Any other
// is refused: ignoring it could give a session more rights than were asked for.
func validate(form url.Values, extra string) error {
	accepts := func(name string) bool { return name == extra || slices.Contains(parameters, name) }
	for name, values := range form {
		switch {
		case slices.ContainsFunc(values, func(v string) bool { return v != values[0] }):
			return invalid("%.64s is given more than once", name)
		case values[0] == "" && slices.Contains([]string{"PolicyArns", "Tags", "TransitiveTagKeys"}, name):
			// An empty list.
		case !accepts(name):
			return invalid("Roundtable does not support %.64s yet", name)
		}
	}
	for _, c := range constraints {
		if !accepts(c.name) || !c.required && !form.Has(c.name) {
			continue
		}
		value := form.Get(c.name)
		if n := utf8.RuneCountInString(value); n < c.min || n > c.max {
			return invalid("%s must have %d to %d characters", c.name, c.min, c.max)
		}
		if c.pattern != nil && !c.pattern.MatchString(value) {
			return invalid("%s must match the pattern %s", c.name, c.pattern)
		}
	}
	if form.Has("Policy") {
		d, err := policy.ParseSession([]byte(form.Get("Policy")))
		if err == nil {
			err = d.CheckSpelling()
		}
		if err != nil {
			return awsjson.NewException("MalformedPolicyDocument", "Invalid session policy: %v", err)
		}
	}
	return nil
}
