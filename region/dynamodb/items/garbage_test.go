package items_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/items"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// heavyGarbage counts each deletion as a third of what a page may pass.
type heavyGarbage struct{ *apitest.Store }

func (s heavyGarbage) Page(ctx context.Context, t *catalog.Table, req machine.PageRequest, consistent bool) (machine.Page, error) {
	const weight = machine.MaxPageGarbage / 3
	req.MaxGarbage = min(req.MaxGarbage, max(1, req.MaxGarbage/weight))
	page, err := s.Store.Page(ctx, t, req, consistent)
	page.Garbage *= weight
	return page, err
}

func TestPagesEndAtGarbageLimit(t *testing.T) {
	store, _ := newRegion(t)
	home := validate.Home{Region: apitest.Region, Account: "000000000000"}
	handler := awsjson.NewHandler(awsjson.Options{Targets: items.New(heavyGarbage{store}, home).Operations().Targets(), Region: apitest.Region})
	for deleted := 1; deleted <= 4; deleted++ {
		apitest.Call(t, handler, "PutItem", fmt.Sprintf(`{"TableName":"hash","Item":{"pk":{"S":"%d"}}}`, deleted))
		apitest.Call(t, handler, "DeleteItem", fmt.Sprintf(`{"TableName":"hash","Key":{"pk":{"S":"%d"}}}`, deleted))
		for _, c := range []struct{ operation, request, position string }{
			{"Scan", `{"TableName":"hash","Limit":1}`, "LastEvaluatedKey"},
			{"ExecuteStatement", `{"Statement":"SELECT * FROM \"hash\""}`, "NextToken"},
		} {
			status, body := apitest.Call(t, handler, c.operation, c.request)
			if status != http.StatusOK || strings.Contains(body, c.position) != (deleted > 3) {
				t.Errorf("%s after %d deletions: %d %s", c.request, deleted, status, body)
			}
		}
	}
}
