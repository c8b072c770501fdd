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
			if !slices.ContainsFunc(p, func(x piece) bool { return slices.ContainsFunc(x.text, isBlank) }) {
				continue
			}
			p = slices.Clone(p)
			for i := range p {
				p[i].text = slices.DeleteFunc(slices.Clone(p[i].text), isBlank)
			}
			names.list = append(names.list, p)
		}
	}
	for _, name := range s.principals {
		if trimmed := strings.TrimFunc(name, isBlank); !s.allow && trimmed != name {
			s.principals = append(slices.Clip(s.principals), trimmed)
		}
	}
}
