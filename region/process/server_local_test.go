package process_test

import (
	"net/http"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/process"
)

func TestRootAnswersLikeDynamoDBLocal(t *testing.T) {
	store, front := apitest.New(t), newPipes()
	s, err := processtest.PrepareServer(process.ServerOptions{
		Options: admin.Options{Region: apitest.Region, Tables: store},
		API:     front, Store: store, OperationsOnAPI: true, InPlaceOfLocal: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close(t.Context())
	s.Open()
	client := front.client(t)
	for method, send := range map[string]func(string) (*http.Response, error){"GET": client.Get, "HEAD": client.Head} {
		response, err := send("http://localhost/")
		if err != nil {
			t.Fatal(err)
		}
		if response.Body.Close(); response.StatusCode != http.StatusBadRequest {
			t.Errorf("%s / = %s, want 400", method, response.Status)
		}
	}
}
