package process_test

import (
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service"
)

func TestEveryKindOfDestinationIsCompleteAndBackedUp(t *testing.T) {
	var names []string
	for _, d := range new(process.Destinations).Drivers() {
		names = append(names, d.Name)
		if d.Check() != nil || len(d.Settings()) == 0 || d.Flags.Add == nil || d.Alert == nil || (d.Space == "") != (d.Detach == nil) {
			t.Errorf("driver %s is incomplete, or refuses empty settings", d.Name)
		}
	}
	processtest.Run(t, processtest.Options{}, func(t *testing.T, d *processtest.Deployment) {
		var saved []string
		for _, kind := range service.UseAll[regionrestore.Kind](d.At("eu-1").Env()) {
			saved = append(saved, kind.Name)
		}
		if !slices.Equal(saved, names) {
			t.Errorf("a region's backup has the kinds %v, want %v", saved, names)
		}
	})
}
