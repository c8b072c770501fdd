package trigger

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/destination/trigger/function"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/service"
)

type triggerSpec struct {
	UUID     string   `json:"uuid"`
	Settings Settings `json:"settings"`
	// Ended says that the trigger's stream was no longer the table's open one.
	Ended bool `json:"ended,omitempty"`
}

// restoreKind saves and restores the triggers of a region.
func restoreKind(env *service.Env, s *Service) regionrestore.Kind {
	// A strong table's stream is in the record of its multi-region cluster.
	openLabel := func(t *catalog.Table) string {
		if at, err := env.Clusters().Locate(t); err == nil {
			t = at.Table
		}
		if stream := t.OpenStream(); stream != nil {
			return stream.Label()
		}
		return ""
	}
	return regionrestore.NewKind("trigger", func(ctx context.Context, all regionrestore.Tables, add func(*catalog.Table, string, triggerSpec)) error {
		mappings, _, err := s.List(ctx, ListRequest{})
		for _, m := range mappings {
			table, label := m.source()
			if t := all[table]; t != nil {
				name, _ := function.ParseName(m.Function) // Create has checked it
				add(t, fmt.Sprintf("%s (%s)", name, m.UUID), triggerSpec{m.UUID, m.Settings, label != openLabel(t)})
			}
		}
		return err
	}, func(ctx context.Context, t *catalog.Table, spec triggerSpec) (regionrestore.State, string, error) {
		name, err := function.ParseName(spec.Settings.Function)
		switch {
		case err != nil:
			return regionrestore.Failed, "", err
		case spec.Ended:
			return regionrestore.Skipped, "its stream had been disabled", nil
		case openLabel(t) == "":
			return regionrestore.Failed, "", errors.New("the table has no stream: enable one, and run the command again")
		}
		// Each restored table gets a mapping of its own, but the same one in every attempt.
		m := Mapping{
			UUID:           uuid.NewSHA1(uuid.Nil, []byte(t.ID+spec.UUID)).String(),
			EventSourceARN: arn.Table(env.Region, env.Account, t.Name) + "/stream/" + openLabel(t), Settings: spec.Settings, Member: t.Member(),
		}
		m.Function = name.ARN(env.Region, cmp.Or(t.Member(), env.Account))
		note := "roundtable trigger update " + m.UUID + " --enabled"
		if !m.Enabled {
			note = "it was disabled in the lost region too; its ID is now " + m.UUID
		}
		if old := oldRecords(t, m.Settings); old != "" {
			// As a shell comment, the warning can be pasted with the command.
			note += " # once enabled, it delivers " + old + ". To skip all records so far, delete it and create it with --starting-position LATEST"
		}
		if err = s.Restore(ctx, m); errors.Is(err, ErrExists) {
			return regionrestore.Skipped, "the table already has a trigger for this function", nil
		}
		return regionrestore.Disabled, note, err
	})
}

// oldRecords describes what a restored trigger delivers besides new changes, or returns "". It cannot
// start later without skipping the writes that the replica has received since it was recreated.
func oldRecords(t *catalog.Table, s Settings) string {
	switch {
	case t.Strong != nil:
		return "the whole stream, including records from before the loss"
	case t.Global.HasSeveralReplicas() && !s.LocalWritesOnly():
		return "every item that was copied from other regions as an INSERT"
	}
	return ""
}
