package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// showIndexes prints the partitioned indexes.
func showIndexes(w io.Writer, s status.Status) {
	if len(s.PartitionedIndexes) > 0 {
		fmt.Fprintln(w, "\nPARTITIONED INDEX\tPHASE\tPARTITIONS\tENTRIES\tBYTES\tLAG\tNOTES")
	}
	for _, x := range s.PartitionedIndexes {
		phase := string(x.Phase)
		if x.Phase == catalog.IndexBackfilling {
			phase += fmt.Sprintf(" %d%%", x.Percent)
		}
		var entries, bytes int64
		var notes []string
		for _, p := range x.Partitions {
			entries, bytes = entries+p.Items, bytes+p.Bytes
			if p.Leader == "" {
				notes = append(notes, fmt.Sprintf("%s has no leader", p.Group))
			}
		}
		if x.Damage != "" {
			notes = append(notes, "rebuilding: "+x.Damage)
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%d\t%s\t%s\n", catalog.IndexTableName(x.Table, x.Index), phase, len(x.Partitions), entries, bytes,
			x.Lag.Round(time.Millisecond), orDash(strings.Join(notes, "; ")))
	}
}

func showVectorIndexes(w io.Writer, s status.Status) {
	if len(s.VectorIndexes) > 0 {
		fmt.Fprintln(w, "\nVECTOR INDEX\tSTATE\tPEERS INDEXED\tENTRIES (ALL PEERS)\tBYTES\tQUEUED\tLAG")
	}
	for _, x := range s.VectorIndexes {
		fmt.Fprintf(w, "%s\t%s\t%d/%d\t%d\t%d\t%d\t%s\n", catalog.IndexTableName(x.Table, x.Index), vectorIndexState(x), x.Peers-x.Rebuilding, x.Peers,
			x.Entries, x.StoredBytes, x.Queued, x.Lag.Round(time.Millisecond))
	}
}

func vectorIndexState(x status.VectorIndexStatus) string {
	if x.Backfilling {
		return "backfilling"
	}
	state := "active"
	if x.Stale() {
		state += ", stale"
	}
	if x.Undercached {
		state += ", undercached"
	}
	if x.Upgrading {
		state += ", upgrading"
	}
	return state
}
