package server

import (
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/region/api/apitest"
	"github.com/roundtabledb/roundtable/region/control"
)

func TestFeaturesCannotReplaceOperations(t *testing.T) {
	store := apitest.New(t)
	o := Options{Store: store, Tables: store, Now: time.Now}
	if _, _, err := newHandlers(o); err != nil {
		t.Fatal(err)
	}
	o.Features = control.New(control.Options{}).Operations()[:1]
	if _, _, err := newHandlers(o); err == nil {
		t.Error("a feature replaced CreateTable")
	}
}
