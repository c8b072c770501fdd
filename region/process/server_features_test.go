package process

import (
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/region/api/apitest"
	"github.com/roundtabledb/roundtable/region/control"
	"github.com/roundtabledb/roundtable/region/server"
)

func TestFeaturesCannotReplaceOperations(t *testing.T) {
	store := apitest.New(t)
	o := ServerOptions{Options: server.Options{Tables: store, Now: time.Now}, Store: store, Control: control.New(control.Options{Tables: store})}
	if _, _, err := newHandlers(o); err != nil {
		t.Fatal(err)
	}
	o.Features = control.New(control.Options{}).Operations()[:1]
	if _, _, err := newHandlers(o); err == nil {
		t.Error("a feature replaced CreateTable")
	}
}
