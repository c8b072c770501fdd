package policy

import "slices"

// bulkActions are the actions that nodes below cluster version 10 do not know.
var bulkActions = []string{"bulkputitems", "startbulkoperation"}

// UsesBulkActions reports whether an Action of d matches only BulkPutItems or StartBulkOperation.
// Nodes below cluster version 10 cannot parse such a policy.
func (d *Document) UsesBulkActions() bool {
	return slices.ContainsFunc(d.statements, func(s statement) bool {
		return slices.ContainsFunc(s.actions.list, func(p pattern) bool {
			matches := func(action string) bool { return p[0].text.match("dynamodb:" + action) }
			older := func(action string) bool { return matches(action) && !slices.Contains(bulkActions, action) }
			return slices.ContainsFunc(bulkActions, matches) && !slices.ContainsFunc(actions, older)
		})
	})
}
