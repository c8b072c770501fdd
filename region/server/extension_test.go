package server

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/region/access"
	"github.com/roundtabledb/roundtable/region/api/apitest"
	"github.com/roundtabledb/roundtable/region/awsjson"
	"github.com/roundtabledb/roundtable/region/control"
	"github.com/roundtabledb/roundtable/region/kms"
	"github.com/roundtabledb/roundtable/region/policy"
)

// overriding embeds a built-in API, and replaces only the handler of GetItem and the permissions of ListTables.
type overriding struct{ *kms.API }

func (overriding) Targets() awsjson.Targets {
	return awsjson.Targets{awsjson.TargetPrefix + "GetItem": func(context.Context, *awsjson.Request, []byte) ([]byte, error) { return nil, nil }}
}

func (overriding) Needs() access.Needs {
	return access.Needs{awsjson.TargetPrefix + "ListTables": access.Always(access.Need{Action: "Stricter", Resource: "table/*"})}
}

func TestOnlyExtensionsReplaceOperations(t *testing.T) {
	store := apitest.New(t)
	o := Options{
		Store: store, Tables: store, Now: time.Now,
		Extensions:   func(c *control.Control) []Extension { return []Extension{overriding{kms.New(c.Keys())}} },
		Authenticate: func(*http.Request, []byte) (*policy.Principal, error) { return &policy.Principal{User: "nobody"}, nil },
	}
	h, _, err := newHandlers(o)
	if err != nil {
		t.Fatal(err)
	}
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", strings.NewReader("{}"))
	r.Header.Set("X-Amz-Target", awsjson.TargetPrefix+"ListTables")
	r.Header.Set("Content-Type", awsjson.DynamoDB.ContentType)
	if h.ServeHTTP(w, r); !strings.Contains(w.Body.String(), "dynamodb:Stricter") {
		t.Errorf("the extension's permissions were not used: %s", w.Body)
	}
	o.Features = control.New(control.Options{}).Operations()[:1]
	if _, _, err := newHandlers(o); err == nil {
		t.Error("a feature replaced CreateTable")
	}
}
