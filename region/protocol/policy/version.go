package policy

import (
	"slices"

	"github.com/roundtabledb/roundtable/storage/command"
)

// RequiredVersion returns the cluster version from which all nodes can parse and enforce d, or 0 if any can. The reason
// completes a message that starts with "A policy".
func (d *Document) RequiredVersion() (version command.ClusterVersion, reason string) {
	switch {
	case d.session != nil:
		return d.session.RequiredVersion()
	case slices.ContainsFunc(d.statements, func(s statement) bool { return s.usesServiceKeys }):
		return command.VersionServiceConditionKeys, "with a condition key of another service, such as kms:ViaService,"
	case slices.ContainsFunc(d.statements, func(s statement) bool { return s.allowsUnknownAction }):
		return command.VersionServiceConditionKeys, "that allows an action that does not exist"
	case d.hasIDs():
		return command.VersionPrincipalIDs, "with the IDs of its principals"
	}
	return 0, ""
}
