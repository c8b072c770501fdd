package trigger

import (
	"iter"

	"github.com/roundtabledb/roundtable/region/destination/trigger/eventfilter"
)

// LocalWritesTag, with the value "true", limits a mapping to the writes of its own region. It is a tag
// because SDKs and Terraform send only Lambda's parameters.
const LocalWritesTag = "roundtable:local-writes-only"

// LocalWritesOnly reports whether the mapping skips what other regions of a global table have written.
func (s *Settings) LocalWritesOnly() bool { return s.Tags[LocalWritesTag] == "true" }

// checkSelection validates the new settings that select records.
func checkSelection(next, old Settings) error {
	if _, err := eventfilter.Compile(next.Filters); err != nil {
		return errorf(ErrInvalid, "Invalid filter pattern definition: %v", err)
	}
	value, tagged := next.Tags[LocalWritesTag]
	before, wasTagged := old.Tags[LocalWritesTag]
	if tagged && (!wasTagged || value != before) && value != "true" && value != "false" {
		return errorf(ErrInvalid, "The tag %s must be true or false, not %q", LocalWritesTag, value)
	}
	return nil
}

// checkLocalWrites refuses to limit a mapping of a strong table, whose records name no region.
func (s *Service) checkLocalWrites(r *record, old Settings) error {
	t := s.opts.Node().Catalog().State().TableOf(r.TableID)
	if t == nil || t.Strong == nil || !r.LocalWritesOnly() || old.LocalWritesOnly() {
		return nil
	}
	return errorf(ErrInvalid, "Table %s has MultiRegionConsistency STRONG, so its writes belong to no single region. "+
		"Create the mapping in one region only, or drop duplicates by eventID, which is the same in all regions", t.Name)
}

// KnownMappings returns the mappings as this node has last read them, with the names of their tables. It sends no request.
func (s *Service) KnownMappings() iter.Seq2[Mapping, string] {
	return func(yield func(Mapping, string) bool) {
		for _, d := range s.deliveries() {
			if c := d.config.Load(); !yield(c.Mapping, c.Table) {
				return
			}
		}
	}
}
