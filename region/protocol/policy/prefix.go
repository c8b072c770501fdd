package policy

import "strings"

// coversPrefix reports whether g matches every text that starts with prefix.
func (g glob) coversPrefix(prefix string) bool {
	return len(g) > 0 && g[len(g)-1] == anyText && g.matchARN(prefix)
}

// overlapsPrefix reports whether g matches some text that starts with prefix. It ignores case,
// because the file system of a folder that serves as the object store may.
func (g glob) overlapsPrefix(prefix string) bool {
	for i, letter := range []rune(prefix) {
		switch {
		case i == len(g):
			return false
		case g[i] == anyText:
			return true
		case g[i] != anyLetter && !strings.EqualFold(string(g[i]), string(letter)):
			return false
		}
	}
	return true
}

// resourceMatcher returns the test of s's resource patterns against r. For a prefix, an Allow must
// hold for all of its resources, and a Deny for any. Where a match takes access away, a * also matches the colons
// between the parts of an ARN.
func (s *statement) resourceMatcher(r *Request) func(glob, string) bool {
	switch grants := s.allow != s.resources.not; {
	case grants && r.Prefix:
		return glob.coversPrefix
	case grants:
		return glob.matchARN
	case r.Prefix:
		return glob.overlapsPrefix
	}
	return glob.match
}
