package access

import (
	"regexp"
	"slices"

	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// maxTableNames is the most tables that a valid request can name.
const maxTableNames = 100

// tableResource matches the resource of a table, or of something that belongs to one.
var tableResource = regexp.MustCompile(`^table/((?:[0-9]{12}:)?[a-zA-Z0-9_.-]{3,255})(?:/|$)`)

// TableNames returns the catalog's names of the valid tables that a request refers to, in order, whether or not they exist. It
// parses the request again, and returns nil if that fails.
func (g *Guard) TableNames(r *awsjson.Request) (names []string) {
	last := ""
	for _, n := range g.needsOf(r) {
		if n.ARN != "" {
			parsed, _ := arn.Parse(n.ARN)
			n.Resource, n.Service = parsed.Resource, ""
		}
		resource := g.resolve(r, &n).Resource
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
