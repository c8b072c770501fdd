package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/service/objstore/objstoretest"
)

func TestRetirementChecksAllVersions(t *testing.T) {
	objstoretest.UseDummyCredentials(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch bucket := strings.Trim(r.URL.Path, "/"); {
		case bucket == "denied":
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
		case bucket == "unversioned":
			http.Error(w, "<Error><Code>NotImplemented</Code></Error>", http.StatusNotImplemented)
		case !r.URL.Query().Has("key-marker"):
			fmt.Fprint(w, "<ListVersionsResult><IsTruncated>true</IsTruncated><NextKeyMarker>k</NextKeyMarker></ListVersionsResult>")
		default:
			fmt.Fprintf(w, "<ListVersionsResult><Version><Key>k/%s</Key><VersionId>7</VersionId></Version></ListVersionsResult>", bucket)
		}
	}))
	defer server.Close()
	for bucket, want := range map[string]string{"denied": "may still open", "old": "--key k/old --version-id 7", "new": "<nil>", "unversioned": "<nil>"} {
		err := checkRetired(t.Context(), objstore.Config{URL: "s3://" + bucket, Endpoint: server.URL, PathStyle: true}, "eu", "old")
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", bucket, err, want)
		}
	}
}
