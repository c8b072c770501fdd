package integration

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/monitoring/history"
)

func TestManualListsEveryMetric(t *testing.T) {
	page := string(must.Get(os.ReadFile("../../../docs/operate/cloudwatch.md")))
	for _, m := range history.Metrics() {
		_, section, _ := strings.Cut(page, "\n### "+m.Namespace+"\n")
		section, _, _ = strings.Cut(section, "\n#")
		_, row, _ := strings.Cut(section, "`"+m.Name+"`")
		row, _, _ = strings.Cut(row, "\n")
		cells := strings.Split(strings.ReplaceAll(row, "*Index*", history.GlobalSecondaryIndexName), " | ")
		if len(cells) != 4 || cells[1] != m.Unit || strings.HasPrefix(cells[3], "gauge") != m.Gauge || strings.Contains(cells[3], "percentiles") != m.Percentiles {
			t.Errorf("%+v is documented as %q", m, row)
			continue
		}
		for _, dimension := range slices.Concat(m.Dimensions...) {
			if !strings.Contains(cells[2], dimension) {
				t.Errorf("%s lacks the dimension %s", m.Name, dimension)
			}
		}
	}
}
