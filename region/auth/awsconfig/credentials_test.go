package awsconfig

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
)

func TestKeysAreRenewedBeforeTheyExpire(t *testing.T) {
	for lifetime, wantRuns := range map[time.Duration]int{15 * time.Second: 900, time.Hour: 3} {
		synctest.Test(t, func(t *testing.T) {
			runs, broken := 0, false
			r := &renewing{cache: aws.NewCredentialsCache(aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
				if runs++; broken {
					return aws.Credentials{}, errors.New("broken")
				}
				return aws.Credentials{AccessKeyID: fmt.Sprint(runs), SecretAccessKey: "s", CanExpire: true, Expires: time.Now().Add(lifetime)}, nil
			}))}
			var keys aws.Credentials
			var err error
			for range 7200 {
				if keys, err = r.Retrieve(t.Context()); err != nil || time.Until(keys.Expires) < min(lifetime/2, expiryWindow) {
					t.Fatalf("sessions of %v: keys for %v, %v", lifetime, time.Until(keys.Expires), err)
				}
				time.Sleep(time.Second)
			}
			if runs != wantRuns {
				t.Errorf("sessions of %v: %d runs in two hours, want %d", lifetime, runs, wantRuns)
			}
			for runs, broken = 0, true; !keys.Expired(); time.Sleep(time.Second) {
				if _, err := r.Retrieve(t.Context()); err != nil {
					t.Fatalf("valid keys were discarded: %v", err)
				}
			}
			if _, err := r.Retrieve(t.Context()); err == nil || runs < 2 || runs > 12 {
				t.Errorf("after %d failed renewals and the expiry: %v", runs, err)
			}
		})
	}
}

func TestClientReplacesRejectedKeys(t *testing.T) {
	file := filepath.Join(t.TempDir(), "keys")
	issue := func(id string) {
		if err := os.WriteFile(file, fmt.Appendf(nil, `{"Version":1,"AccessKeyId":%q,"SecretAccessKey":"s","SessionToken":"t"}`, id), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.Header.Get("Authorization"), "Credential=old/") {
			http.Error(w, `{"__type":"ExpiredTokenException"}`, http.StatusBadRequest)
		} else {
			fmt.Fprint(w, "{}")
		}
	}))
	defer server.Close()
	configure(t, "[default]\ncredential_process = cat "+file+"\n", "")
	c, err := Load(t.Context(), Options{Sources: NoMetadata, Region: "r"})
	if err != nil {
		t.Fatal(err)
	}
	issue("old")
	if _, err := c.Credentials.Retrieve(t.Context()); err != nil {
		t.Fatal(err)
	}
	issue("new")
	c.Credentials.(redacted).provider.(*renewing).obtained = time.Now().Add(-minRenewalInterval)
	client := kinesis.NewFromConfig(c, func(o *kinesis.Options) { o.BaseEndpoint, o.Retryer = &server.URL, aws.NopRetryer{} })
	for _, wantErr := range []bool{true, false} {
		if _, err := client.ListStreams(t.Context(), &kinesis.ListStreamsInput{}); (err != nil) != wantErr {
			t.Fatalf("got %v, want an error: %t", err, wantErr)
		}
	}
}
