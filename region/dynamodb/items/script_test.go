package items_test

import (
	"maps"
	"testing"

	"github.com/roundtabledb/roundtable/region/dynamodb/items"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
)

func targets(s *apitest.Store) awsjson.Targets {
	t := items.New(s, validate.Home{Region: apitest.Region, Account: "000000000000"}).Operations().Targets()
	maps.Copy(t, tables.New(tables.Options{Region: apitest.Region, Tables: s}).Operations().Targets())
	return t
}

func TestScripts(t *testing.T) { apitest.Run(t, "testdata/*.txt", targets) }
