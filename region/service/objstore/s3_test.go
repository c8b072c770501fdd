package objstore_test

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/service/objstore/objstoretest"
)

func serveS3(t *testing.T, handler http.HandlerFunc) *objstore.Stores {
	objstoretest.UseDummyCredentials(t)
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return open(t, objstore.Config{URL: "s3://backups", Endpoint: server.URL, PathStyle: true})
}

// checkPortable checks a request as Google Cloud Storage is reported to.
func checkPortable(t *testing.T, r *http.Request) {
	authorization := r.Header.Get("Authorization")
	_, signed, _ := strings.Cut(authorization, "SignedHeaders=")
	signed, _, _ = strings.Cut(signed, ",")
	if strings.Contains(signed, "accept-encoding") || strings.Contains(signed, "amz-sdk-") || r.URL.Query().Has("x-id") {
		t.Errorf("%s %s signs %s", r.Method, r.URL, signed)
	}
	for name := range r.Header {
		if strings.Contains(name, "Checksum") || name == "X-Amz-Trailer" || name == "Content-Encoding" {
			t.Errorf("%s %s has the header %s", r.Method, r.URL, name)
		}
	}
	again := must.Get(http.NewRequest(r.Method, "http://"+r.Host+r.RequestURI, nil))
	again.ContentLength = r.ContentLength
	for name := range strings.SplitSeq(signed, ";") {
		if value := r.Header.Get(name); value != "" {
			again.Header.Set(name, value)
		}
	}
	err := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true }).SignHTTP(r.Context(),
		aws.Credentials{AccessKeyID: objstoretest.AccessKey, SecretAccessKey: objstoretest.SecretKey}, again,
		r.Header.Get("X-Amz-Content-Sha256"), "s3", "us-east-1", must.Get(time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date"))))
	if err != nil || again.Header.Get("Authorization") != authorization {
		t.Errorf("%s %s has a wrong signature: %v", r.Method, r.URL, err)
	}
}

func TestRequestsArePortable(t *testing.T) {
	var requests atomic.Int64
	s := serveS3(t, func(w http.ResponseWriter, r *http.Request) {
		checkPortable(t, r)
		if got := r.Header.Get("Accept-Encoding"); got != "identity" {
			t.Errorf("%s %s accepts %q", r.Method, r.URL, got)
		}
		if requests.Add(1) == 1 { // the SDK signs its retry again
			http.Error(w, "<Error><Code>SlowDown</Code></Error>", http.StatusServiceUnavailable)
		} else if r.Method == http.MethodGet {
			fmt.Fprint(w, "<Result></Result>")
		}
	})
	const key = "a b+ü/c"
	_, listErr := s.Archive().List(t.Context(), "a b+ü/", key, 1)
	_, versionsErr := s.ArchiveVersions(t.Context(), key)
	is(t, errors.Join(listErr, versionsErr, put(s.Archive(), key), get(s.Archive(), key), s.Archive().Delete(t.Context(), key)), nil)
	if requests.Load() != 6 {
		t.Errorf("sent %d requests, want 5 and a retry", requests.Load())
	}
}

func TestGzipIsReadAsStored(t *testing.T) {
	var stored bytes.Buffer
	w := gzip.NewWriter(&stored)
	fmt.Fprint(w, "text")
	is(t, w.Close(), nil)
	s := serveS3(t, func(w http.ResponseWriter, r *http.Request) {
		checkPortable(t, r)
		if path.Base(r.URL.Path) == "google" {
			w.Header().Set("X-Goog-Stored-Content-Encoding", "gzip")
			if r.Header.Get("Accept-Encoding") != "gzip" {
				fmt.Fprint(w, "text")
				return
			}
		}
		w.Header().Set("Content-Encoding", "gzip")
		w.Write(stored.Bytes())
	})
	for _, key := range []string{"aws", "google"} {
		if got, err := objstore.GetBytes(t.Context(), s.Archive(), key, 100); err != nil || !bytes.Equal(got, stored.Bytes()) {
			t.Errorf("%s: read %q, %v", key, got, err)
		}
	}
}

func TestS3DownloadResumes(t *testing.T) {
	const content, other = "0123456789", "abcdefghij"
	serve := func(w http.ResponseWriter, r *http.Request, tag, content string) {
		w.Header().Set("ETag", tag)
		if match := r.Header.Get("If-Match"); match != "" && match != tag {
			http.Error(w, "<Error><Code>PreconditionFailed</Code></Error>", http.StatusPreconditionFailed)
			return
		}
		http.ServeContent(w, r, "", time.Time{}, strings.NewReader(content))
	}
	for name, c := range map[string]struct {
		// The first response has firstTag and ends after four bytes. The server then ignores a
		// header, and has the object that tag and content describe.
		firstTag, ignored, tag, content string
		wantErr                         string
	}{
		"unchanged":        {`"1"`, "", `"1"`, content, ""},
		"replaced":         {`"1"`, "", `"2"`, other, "was replaced"},
		"If-Match ignored": {`"1"`, "If-Match", `"2"`, other, "was replaced"},
		"emptied":          {`"1"`, "If-Match", `"2"`, "", "was replaced"},
		"Range ignored":    {`"1"`, "Range", `"1"`, content, "Range header"},
		"no ETag":          {"", "", "", other, "no strong ETag"},
		"weak ETag":        {`W/"1"`, "", `W/"1"`, other, "no strong ETag"},
	} {
		t.Run(name, func(t *testing.T) {
			s := serveS3(t, func(w http.ResponseWriter, r *http.Request) {
				if r.Header.Get("Range") == "" {
					w.Header().Set("ETag", c.firstTag)
					w.Header().Set("Content-Length", "10")
					fmt.Fprint(w, content[:4])
					return
				}
				if r.Header.Get("Range") != "bytes=4-" || r.Header.Get("If-Match") != c.firstTag {
					t.Errorf("resumed with %v", r.Header)
				}
				r.Header.Del(c.ignored)
				serve(w, r, c.tag, c.content)
			})
			r := must.Get(s.Archive().Get(patient(t), "x", 0, -1))
			defer r.Close()
			got, err := io.ReadAll(r)
			if c.wantErr == "" && (err != nil || string(got) != content) ||
				c.wantErr != "" && (!strings.Contains(fmt.Sprint(err), c.wantErr) || string(got) != content[:4]) {
				t.Errorf("read %q, %v; want the error %q", got, err, c.wantErr)
			}
		})
	}
}
