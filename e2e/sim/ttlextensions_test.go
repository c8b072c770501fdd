package sim

import "testing"

func TestExtensionCheckerNotices(t *testing.T) {
	stored := func(extended bool, attributes ...string) error {
		items, it := map[string]image{}, image{}
		for _, name := range attributes {
			items["s"], it[name] = it, attribute{S: "amber", N: "1"}
		}
		updates := []sessionUpdate{{region: "amber", extends: true, acknowledged: extended}, {region: "birch", acknowledged: true}}
		return checkExtensions([]*expiringSession{{"s", updates}}, items)
	}
	verdicts{
		"extended":                     {stored(true, "home", "amber", "birch"), ""},
		"expired without an extension": {stored(false), ""},
		"unacknowledged extension":     {stored(false, "home", "amber", "birch"), ""},
		"extended item is gone":        {stored(true), ExtensionsSurvive},
		"only the updates are left":    {stored(true, "amber", "birch"), ExtensionsSurvive},
		"concurrent update is lost":    {stored(false, "home", "amber"), ExtensionsSurvive},
	}.expect(t)
}
