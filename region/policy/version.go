package policy

import (
	"slices"

	"github.com/roundtabledb/roundtable/storage/command"
)

// RequiredVersion returns the cluster version from which all nodes can parse and enforce d, or 0 if any can. The reason
// completes a message that starts with "A policy".
func (d *Document) RequiredVersion() (version command.Level, reason string) {
	switch {
	case d.session != nil:
		return d.session.RequiredVersion()
	case slices.ContainsFunc(d.statements, func(s statement) bool { return s.usesServiceKeys }):
		return command.LevelServiceConditionKeys, "with a condition key of another service, such as kms:ViaService,"
	case slices.ContainsFunc(d.statements, func(s statement) bool { return s.allowsUnknownAction }):
		return command.LevelServiceConditionKeys, "that allows an action that does not exist"
	case d.hasIDs():
		return command.LevelPrincipalIDs, "with the IDs of its principals"
	case slices.ContainsFunc(d.statements, func(s statement) bool { return s.usesOtherKeys }):
		return command.LevelOtherConditionKeys, "with one of AWS's other condition keys, such as aws:SourceVpce,"
	case d.usesAliases: // an older node would take the alias for another account
		return command.LevelOtherConditionKeys, "that names an alias of the account ID"
	case d.UsesTags():
		return command.LevelTagConditions, "with aws:ResourceTag, aws:RequestTag or aws:TagKeys"
	case d.UsesBulkActions():
		return command.LevelBulkPut, "that names BulkPutItems or StartBulkOperation"
	case d.UsesPositionalKeys():
		return command.LevelPositionalKeyConditions, "with a condition on an attribute of the partition key by its position"
	}
	return 0, ""
}
