package identity

import (
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage/command"
)

// RequiredVersion is the highest policy.Document.RequiredVersion among the entities' own policies.
func RequiredVersion(entities ...*Entity) (highest command.ClusterVersion, reason string) {
	note := func(d *policy.Document, err error) {
		if err != nil {
			return // no version can read it
		}
		if version, why := d.RequiredVersion(); version > highest {
			highest, reason = version, why
		}
	}
	for _, e := range entities {
		if e.BuiltIn() && builtInSince13[e.Get(Path)+e.Get(Name)] != "" && highest < command.VersionServiceConditionKeys {
			highest, reason = command.VersionServiceConditionKeys, "that AWS manages for Lambda roles"
		}
		for _, text := range e.All(Inline) {
			note(policy.Parse([]byte(text)))
		}
		switch e.Kind() {
		case Policy:
			note(policy.Parse([]byte(e.DefaultVersion().Document)))
		case Role:
			note(ParseTrust(e.Get(Trust)))
		default:
		}
	}
	return highest, reason
}
