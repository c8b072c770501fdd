package identities_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/processtest"
)

// serving returns the nodes of eu that pass the traffic check.
func (w *world) serving() string {
	var nodes []string
	for _, node := range w.NodesOf("eu") {
		if w.At(node).Serving(false) == nil {
			nodes = append(nodes, node)
		}
	}
	return strings.Join(nodes, " ")
}

func TestNodeWithAStaleCredentialsFile(t *testing.T) {
	nodes := []string{"eu-1", "eu-2", "eu-3"}
	run(t, processtest.Options{Regions: map[string]int{"eu": 3}, Durable: true}, fileWith(1, ""), func(w *world) {
		time.Sleep(10 * time.Second)
		// A rotation adds a key, one node at a time.
		for i, want := range []string{"eu-1 eu-2 eu-3", "eu-1 eu-2", "eu-1 eu-2 eu-3"} {
			w.replaceFile(fileWith(2, ""), nodes[i])
			for range 10 {
				time.Sleep(time.Second / 2)
				w.wantAt(keyOf(0), ok, nodes...)
				w.wantAt(keyOf(1), ok, nodes[:i+1]...)
				w.wantText(w.serving(), "eu-1 eu-2")
			}
			w.want(w.serving(), want)
		}

		// One node misses the removal of a key, and the import of another.
		w.wantText(w.operate("eu-1", http.MethodPost, "/iam/import?keep=admin&keep=app1"), "200 ")
		w.Stop("eu-3")
		w.replaceFile(onlyAdmin, "eu-1", "eu-2")
		time.Sleep(5 * time.Second)
		w.Start("eu-3")
		for range 2 {
			w.wantAt(keyOf(1), unknown, "eu-3")
			w.wantAt(keyOf(0), ok, "eu-3")
			w.wantAt(admin, ok, "eu-3")
			w.wantText(fmt.Sprint(w.At("eu-3").Serving(false)), "newer credentials file")
			time.Sleep(15 * time.Second)
		}
		w.replaceFile(onlyAdmin, "eu-3")
		time.Sleep(3 * time.Second)
		w.want(w.serving(), "eu-1 eu-2 eu-3")
	})
}
