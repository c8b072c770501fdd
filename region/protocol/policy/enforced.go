package policy

import (
	"fmt"

	"github.com/roundtabledb/roundtable/storage/command"
)

// VersionToSave is RequiredVersion for a policy that a caller writes now, and expects to take effect. Nodes below cluster
// version 13 can read the keys of sessions and headers, but take them for absent. A policy that is restored or imported is
// not held to this: it is no weaker than it was.
func (d *Document) VersionToSave() (version command.ClusterVersion, reason string) {
	if version, reason = d.RequiredVersion(); version > 0 {
		return version, reason
	}
	for _, s := range d.statements {
		for _, c := range s.conditions {
			if !sessionKeys[c.key] && !headerKeys[c.key] {
				continue
			}
			if holds, _ := c.holdsFor(nil, nil, s.allow); holds != s.allow { // without values, there is no error
				continue // earlier nodes err on the safe side
			}
			reason = fmt.Sprintf("that limits access by %s, which earlier nodes ignore,", c.key)
			if c.key == tokenIssueTime {
				reason += " unlike a Deny without a condition,"
			}
			return command.VersionSessionKeys, reason
		}
	}
	return 0, ""
}
