package items_test

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
)

func TestRequestWaitsForAReplicaThatIsListedAsActive(t *testing.T) {
	for name, tt := range map[string]struct {
		replica     string
		activeAfter time.Duration
		requests    int
		want        int
	}{
		"activated in a moment": {catalog.ReplicaActive, time.Second / 2, 1, http.StatusOK},
		"not activated in time": {catalog.ReplicaActive, time.Minute, 1, http.StatusBadRequest},
		"only the first waits":  {catalog.ReplicaActive, 3 * time.Second, 2, http.StatusBadRequest},
		"still backfilling":     {catalog.ReplicaCreating, time.Second / 2, 1, http.StatusBadRequest},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store, handler := newRegion(t)
				_, err := store.UpdateTable(context.Background(), "hash", func(table *catalog.Table) error {
					table.Status = catalog.Creating
					table.Global = &catalog.Global{Members: map[string]catalog.Member{
						apitest.Region: {Present: true, Status: tt.replica},
						"other":        {Present: true, Status: catalog.ReplicaActive},
					}}
					return nil
				})
				if err != nil {
					t.Fatal(err)
				}
				defer time.AfterFunc(tt.activeAfter, func() { store.SetStatus("hash", catalog.Active) }).Stop()
				for range tt.requests {
					if code, body := apitest.Call(t, handler, "GetItem", `{"TableName":"hash","Key":{"pk":{"S":"a"}}}`); code != tt.want {
						t.Errorf("got %d %s, want %d", code, body, tt.want)
					}
				}
			})
		})
	}
}
