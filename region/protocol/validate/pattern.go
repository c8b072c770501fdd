package validate

import (
	"regexp"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// The patterns that exports and imports share.
const (
	BucketPattern      = `^[a-z0-9A-Z]+[\.\-\w]*[a-z0-9A-Z]+$`
	BucketOwnerPattern = `[0-9]{12}`
	ClientTokenPattern = `^[^\$]+$`
)

// Match requires all of a text to match a pattern of the model, if there is a text. It compiles the
// pattern each time, so it is not for operations on items.
func (c *Set) Match(t awsjson.Text, member, pattern string) {
	if t.Set && !regexp.MustCompile(`^(?:`+pattern+`)$`).MatchString(t.Value) {
		c.Require(false, member, Quoted(t.Value), "Member must satisfy regular expression pattern: "+pattern)
	}
}
