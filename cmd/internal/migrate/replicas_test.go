package migrate

import (
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/cmd/internal/project"
)

func TestReplicaDeviations(t *testing.T) {
	a := newFakeAWS(t, "target")
	a.described = object{"Replicas": []object{{"RegionName": "a"}, {"RegionName": "b"}}}
	for _, c := range []struct {
		table project.Table
		want  []string
	}{
		{},
		{table: project.Table{Replicas: []project.Replica{{Region: "b"}, {Region: "a"}}}},
		{project.Table{Replicas: []project.Replica{{Region: "a"}, {Region: "c"}}, Strong: true},
			[]string{"the removal of the replica in b", "the replica in c", "the change of strong consistency from false to true"}},
	} {
		all, err := a.client().replicaDeviations(t.Context(), "t", &c.table)
		if err != nil || !slices.EqualFunc(all, c.want, func(d deviation, text string) bool { return d.text == text }) {
			t.Errorf("%v: %v, %v", c.table.Replicas, all, err)
		}
	}
}
