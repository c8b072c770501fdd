package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/destination"
	"github.com/roundtabledb/roundtable/storage/command"
)

// maxSkipEvents bounds the event IDs that a destination remembers. The oldest is forgotten first.
const maxSkipEvents = 32

// oversizedError is a record that its topic does not accept. It omits the item's key, because logs and
// problems are shown to people who may not read the table.
type oversizedError struct {
	eventID  string
	millis   int64
	existing bool
	// size is the limit that the topic needs.
	size int
}

func (r oversizedError) Error() string {
	origin := "written at " + time.UnixMilli(r.millis).UTC().Format(time.RFC3339)
	if r.existing {
		origin = "an existing item"
	}
	return fmt.Sprintf("record %s (%s, %d bytes) is too large for the topic", r.eventID, origin, r.size)
}

// skipped reports whether the operator lets the record be left out. An existing item is older than any decision.
func (r oversizedError) skipped(d catalog.KafkaDestination) bool {
	return slices.Contains(d.SkipEvents, r.eventID) || d.SkipUntilMillis != 0 && (r.existing || r.millis <= d.SkipUntilMillis)
}

func (r oversizedError) remedy(name string) string {
	skip := fmt.Sprintf("roundtable kafka skip %s --record %s", name, r.eventID)
	if r.size > maxBufferedBytes {
		return fmt.Sprintf("Records over %d MiB cannot be sent. Leave it out with %s.", maxBufferedBytes>>20, skip)
	}
	return fmt.Sprintf("Raise the topic's %s to at least %d, and delivery resumes. Or leave the record out with %s.", limitSetting, r.size, skip)
}

// Skip lets a destination leave out one oversized record, or all that have been written so far. A record
// that fits is sent nevertheless.
func (s *Service) Skip(ctx context.Context, name, eventID string, all bool) (Description, error) {
	id, err := uuid.Parse(eventID)
	if all == (eventID != "") || !all && err != nil {
		return Description{}, invalid("give either the ID of a record, as roundtable status shows it, or all")
	}
	t, d, err := s.lookUp(ctx, name)
	if err != nil {
		return Description{}, err
	}
	if err := s.env.Node().Catalog().State().RequireVersion(command.VersionKafkaSkips, "Skipping a Kafka record"); err != nil {
		return Description{}, err
	}
	var until int64
	if all && d.Live() {
		if until, err = s.env.Feed.Barrier(ctx, t); err != nil {
			return Description{}, err
		}
	}
	err = s.manager.Advance(ctx, t, d.ID, func(now *catalog.Table, _ *catalog.Delivery) error {
		if d := edit(now, d.ID); all {
			d.SkipUntilMillis = until
		} else if !slices.Contains(d.SkipEvents, id.String()) {
			d.SkipEvents = slices.Concat(d.SkipEvents[max(0, len(d.SkipEvents)+1-maxSkipEvents):], []string{id.String()})
		}
		return nil
	})
	if errors.Is(err, destination.ErrSuperseded) {
		return Description{}, invalid("Kafka destination %s is not sending", name)
	}
	return summarize(t, d), err
}
