package process

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/auth"
)

func TestDated(t *testing.T) {
	for _, off := range []time.Duration{0, 100 * time.Millisecond, time.Hour, -365 * 24 * time.Hour} {
		right := time.Now().Add(off)
		response := httptest.NewRecorder()
		dated(http.NotFoundHandler(), func() time.Time { return right }, nil).ServeHTTP(response, httptest.NewRequest("POST", "/", nil))
		want := ""
		if off.Abs() > time.Minute {
			want = right.UTC().Format(http.TimeFormat)
		}
		if got := response.Header().Get("Date"); got != want {
			t.Errorf("a machine that is off by %v dates its answer %q, want %q", off, got, want)
		}
	}
}

// An SDK would take the region time after a suspend for a correction of its own clock.
func TestDateFollowsTheCallerAfterSuspend(t *testing.T) {
	wall := time.Now()
	region := wall.Add(-8 * time.Hour)
	now := func() time.Time { return region }
	verifier := must.Get(auth.New(auth.Options{AcceptAny: true, Now: now, Wall: func() time.Time { return wall }}))
	for signed, want := range map[time.Time]time.Time{wall: wall, region: region, wall.Add(time.Hour): region} {
		r, response := httptest.NewRequest("POST", "/", nil), httptest.NewRecorder()
		must.Succeed(t, v4.NewSigner().SignHTTP(t.Context(), aws.Credentials{AccessKeyID: "a", SecretAccessKey: "b"}, r, "", "dynamodb", "eu", signed))
		dated(http.NotFoundHandler(), now, verifier).ServeHTTP(response, r)
		if got := response.Header().Get("Date"); got != want.UTC().Format(http.TimeFormat) {
			t.Errorf("a request signed at %v is answered with the date %q, want %v", signed, got, want)
		}
	}
}
