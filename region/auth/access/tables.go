package access

import (
	"cmp"
	"regexp"
	"slices"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// maxTableNames is the most tables that a valid request can name.
const maxTableNames = 100

// tableResource matches the resource or ARN of a table, or of something that belongs to one.
var tableResource = regexp.MustCompile(`^(?:arn:[^/]*:)?table/([a-zA-Z0-9_.-]{3,255})(?:/|$)`)

// TableNames returns the valid names of the tables that a request refers to, in order, whether or not they exist. It
// parses the request again, and returns nil if that fails.
func (g *Guard) TableNames(r *awsjson.Request) (names []string) {
	last := ""
	for _, n := range g.needsOf(r) {
		resource := cmp.Or(n.ARN, n.Resource)
		if resource == last {
			continue
		}
		last = resource
		if m := tableResource.FindStringSubmatch(resource); m != nil && len(names) < maxTableNames && !slices.Contains(names, m[1]) {
			names = append(names, m[1])
		}
	}
	slices.Sort(names)
	return names
}
