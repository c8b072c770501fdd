package tables_test

import (
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

func TestUnmatchableResourcePolicyIsLogged(t *testing.T) {
	var log strings.Builder
	c := tables.New(tables.Options{Region: apitest.Region, Tables: apitest.New(t), Logger: slog.New(slog.NewTextHandler(&log, nil))})
	handler := awsjson.NewHandler(awsjson.Options{Region: apitest.Region, Targets: c.Operations().Targets()})
	arn := "arn:aws:dynamodb:" + apitest.Region + ":000000000000:table/orders"
	text := strconv.Quote(`{"Statement": {"Sid": "Partner", "Effect": "Allow", "Principal": {"AWS": "111122223333"}, "Action": "*", "Resource": "*"}}`)
	for _, call := range [][2]string{
		{"CreateTable", `{"TableName":"orders","BillingMode":"PAY_PER_REQUEST","ResourcePolicy":` + text + `,
			"AttributeDefinitions":[{"AttributeName":"pk","AttributeType":"S"}],"KeySchema":[{"AttributeName":"pk","KeyType":"HASH"}]}`},
		{"PutResourcePolicy", `{"ResourceArn":"` + arn + `","Policy":` + text + `}`},
	} {
		log.Reset()
		if status, response := apitest.Call(t, handler, call[0], call[1]); status != http.StatusOK {
			t.Fatal(response)
		}
		if !strings.Contains(log.String(), "policy="+arn+` statement=Partner reason="principal 111122223333 is not in account`) {
			t.Errorf("%s logged %q", call[0], log.String())
		}
	}
}
