package policy

import (
	"slices"
	"strings"
	"unicode"
)

// isBlank includes the invisible characters that come with text copied from a web page.
func isBlank(r rune) bool { return r >= 0 && (unicode.IsSpace(r) || unicode.Is(unicode.Cf, r)) }

// addUnpadded makes the names that take a permission away also match without their white space.
// Names that grant one are left alone, so a stored policy never allows more than it did.
func (s *statement) addUnpadded() {
	for _, names := range []*patterns{&s.actions, &s.resources} {
		if names.not != s.allow {
			continue
		}
		for _, p := range names.list {
			if slices.ContainsFunc(p, func(x piece) bool { return slices.ContainsFunc(x.text, isBlank) }) {
				names.list = append(names.list, p.unpadded())
			}
		}
	}
	for _, name := range s.principals {
		if trimmed := strings.TrimFunc(name, isBlank); !s.allow && trimmed != name {
			s.principals = append(slices.Clip(s.principals), trimmed)
		}
	}
}

// unpadded removes white space, except within the key of an S3 object, where it is part of the name.
func (p pattern) unpadded() pattern {
	out, isS3, inKey := make(pattern, len(p)), strings.Contains(string(p[0].text), ":s3:"), false
	for i, x := range p {
		out[i].variable = x.variable
		for _, r := range x.text {
			if inKey || !isBlank(r) {
				out[i].text = append(out[i].text, r)
			}
			inKey = inKey || isS3 && r == '/'
		}
	}
	last := &out[len(out)-1]
	for n := len(last.text); n > 0 && isBlank(last.text[n-1]); n-- {
		last.text = last.text[:n-1]
	}
	return out
}
