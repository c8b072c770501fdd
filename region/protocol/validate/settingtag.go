package validate

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// TaggedResource is a kind of resource with tags, in the words of an error message.
type TaggedResource string

// The resources. Other is any that has no settings.
const (
	TaggedTable TaggedResource = "the table"
	Trigger     TaggedResource = "the event source mapping"
	Other       TaggedResource = ""
)

// The keys of packages that import this one, or do not export them.
const (
	localWritesTag = "roundtable:local-writes-only"
	scratchTag     = "roundtable:scratch"
	drillTag       = "roundtable:drill"
	divergedTag    = "roundtable:diverged-from"
)

type setting struct {
	key string
	of  TaggedResource
	// automatic means that the region sets the tag, so it is never suggested.
	automatic bool
}

var settings = []setting{
	{key: schema.ConflictLimitTag, of: TaggedTable},
	{key: catalog.ConflictResolutionTag, of: TaggedTable},
	{key: schema.ConflictRetentionTag, of: TaggedTable},
	{key: catalog.CountersTag, of: TaggedTable},
	{key: catalog.PartitionedIndexesTag, of: TaggedTable},
	{key: scratchTag, of: TaggedTable},
	{key: schema.StreamRetentionTag, of: TaggedTable},
	{key: catalog.StrongExtensionsTag, of: TaggedTable},
	{key: catalog.ThrottlingTag, of: TaggedTable},
	{key: catalog.WriteRegionsTag, of: TaggedTable},
	{key: drillTag, of: TaggedTable, automatic: true},
	{key: divergedTag, of: TaggedTable, automatic: true},
	{key: localWritesTag, of: Trigger},
}

const (
	product = "roundtable"
	// maxTypos is how far the prefix and the name of a key may each be from a setting's.
	maxTypos = 2
)

// SettingTagKey returns an error if a key is not a setting of the resource, but looks like a setting.
// The author of such a tag would rely on a setting that is not in effect.
func SettingTagKey(r TaggedResource, key string) error {
	if i := slices.IndexFunc(settings, func(s setting) bool { return s.key == key }); i >= 0 {
		if settings[i].of == r {
			return nil
		}
		return fmt.Errorf("it has no effect here, so set it on %s", settings[i].of)
	}
	prefix, name, hasColon := strings.Cut(key, ":")
	meant, found := misspelt(key)
	if !found {
		// Two edits would also match route-table:, which is a plausible prefix of other tags.
		if !hasColon || EditDistance(normalize(prefix), product) > 1 {
			return nil
		}
		meant, found = similar(name)
	}
	switch {
	case found && meant.of == r:
		return fmt.Errorf("it is not a setting; did you mean %s?", meant.key)
	case found:
		return fmt.Errorf("it is not a setting; did you mean %s on %s?", meant.key, meant.of)
	}
	var keys []string
	for _, s := range settings {
		if s.of == r && !s.automatic {
			keys = append(keys, s.key)
		}
	}
	text := "the prefix " + schema.SettingTagPrefix + " and others like it are reserved for settings"
	if len(keys) > 0 {
		text += ", which are " + strings.Join(keys, ", ")
	}
	return errors.New(text)
}

// normalize removes the differences in case and punctuation.
func normalize(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, text)
}

func (s setting) name() string { return normalize(strings.TrimPrefix(s.key, schema.SettingTagPrefix)) }

// misspelt returns the setting that a whole key resembles, whatever separates its prefix from its name.
func misspelt(key string) (meant setting, found bool) {
	key, fewest := normalize(key), 2*maxTypos+1
	for at := len(product) - maxTypos; at <= min(len(product)+maxTypos, len(key)); at++ {
		inPrefix := EditDistance(key[:at], product)
		if inPrefix > maxTypos {
			continue
		}
		for _, s := range settings {
			if inName := EditDistance(key[at:], s.name()); !s.automatic && inName <= maxTypos && inPrefix+inName < fewest {
				meant, found, fewest = s, true, inPrefix+inName
			}
		}
	}
	return meant, found
}

// similar returns the only setting whose name begins like the given one, or is near it.
func similar(name string) (meant setting, found bool) {
	name = normalize(name)
	near := slices.DeleteFunc(slices.Clone(settings), func(s setting) bool {
		shared := min(len(name), len(s.name()), 5)
		return s.automatic || (shared < 5 || name[:shared] != s.name()[:shared]) && EditDistance(name, s.name()) > len(s.name())/3
	})
	if len(near) != 1 {
		return setting{}, false
	}
	return near[0], true
}

// SettingTagValue says what a setting's value should be, if it is invalid. It accepts any other tag, and leaves
// out the checks that need the table.
func SettingTagValue(key, value string) error {
	switch _, isLimit := schema.ParseConflictLimit(value); {
	case !schema.CheckRetention(key, value):
		return errors.New("expected 1d to 7d, in days or hours (such as 36h)")
	case key == schema.ConflictLimitTag && !isLimit:
		return fmt.Errorf("expected a whole number from %d to %d", schema.MinConflictLimit, schema.MaxConflictLimit)
	case key == catalog.ThrottlingTag && !catalog.ThrottlingMode(value).Valid():
		return errors.New("expected off, observe or enforce")
	case key == catalog.PartitionedIndexesTag && value != "on" && value != "off":
		return errors.New("expected on or off")
	case key == catalog.StrongExtensionsTag && value != catalog.ExtensionsEnabled:
		return fmt.Errorf("expected %s; remove the tag to turn the extensions off", catalog.ExtensionsEnabled)
	case key == catalog.WriteRegionsTag && strings.TrimSpace(value) == "":
		return errors.New("expected region names separated by spaces")
	case (key == localWritesTag || key == scratchTag) && value != "true" && value != "false":
		return errors.New("expected true or false")
	}
	return nil
}
