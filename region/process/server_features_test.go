package process

import (
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
)

func TestFeaturesCannotReplaceOperations(t *testing.T) {
	store := apitest.New(t)
	o := ServerOptions{Options: admin.Options{Tables: store, Now: time.Now}, Store: store, Control: tables.New(tables.Options{Tables: store})}
	if _, _, err := newHandlers(o, nil); err != nil {
		t.Fatal(err)
	}
	o.Features = tables.New(tables.Options{}).Operations()[:1]
	if _, _, err := newHandlers(o, nil); err == nil {
		t.Error("a feature replaced CreateTable")
	}
}
