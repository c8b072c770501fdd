package operations

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/credentials"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
)

func TestLocalKey(t *testing.T) {
	dir, node := filepath.Join(t.TempDir(), "dätä dir"), httptest.NewUnstartedServer(nil)
	path := filepath.Join(dir, opsguard.KeyFileName)
	key := must.Get(opsguard.NewLocalKey(node.Listener.Addr().String(), dir))
	must.Succeed(t, errors.Join(os.Mkdir(dir, 0o700), key.Save()))
	node.Config.Handler = must.Get(opsguard.New(opsguard.Options{Region: "eu", ChecksCredentials: true, LocalKey: key}, []opsguard.Route{{
		Pattern: "POST /", Class: opsguard.Operator, Action: "Change", Resource: func(*http.Request) string { return "cluster" },
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("{}")) }),
	}}))
	node.Start()
	defer node.Close()
	ctx := WithCredentials(t.Context(), credentials.NewStaticCredentialsProvider("", "", ""))
	change := func(endpoint string) error {
		_, err := Request[any]{Method: http.MethodPost, Path: "/nodes/a%2Cb/drain?to=b+c&fewer-peers&from=%2B%2F", Body: "body"}.Send(ctx, endpoint)
		return err
	}
	must.Succeed(t, change(node.URL))
	must.Succeed(t, change(strings.Replace(node.URL, "127.0.0.1", "localhost", 1)))
	ctx = WithCredentials(t.Context(), credentials.NewStaticCredentialsProvider("unrelated", "secret", ""))
	must.Succeed(t, change(node.URL))

	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(opsguard.ProofHeader) != "" {
			t.Error("a program at another port got a proof")
		}
		announce(w, r)
		w.Header().Set(opsguard.KeyFileHeader, url.PathEscape(path))
		w.WriteHeader(http.StatusForbidden)
	}))
	defer other.Close()
	if err := change(other.URL); err == nil || !strings.Contains(err.Error(), "is the key of the node at") {
		t.Errorf("another port: %v", err)
	}

	must.Succeed(t, os.Remove(path))
	if err := change(node.URL); err == nil || !strings.Contains(err.Error(), "use an operator's access keys") {
		t.Errorf("without the file: %v", err)
	}
}
