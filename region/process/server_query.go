package process

import (
	"bytes"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/roundtabledb/roundtable/region/protocol/fairshare"
)

// cloudWatchVersion identifies CloudWatch in the Query protocol.
const cloudWatchVersion = "2010-08-01"

const queryRefusal = `<ErrorResponse xmlns="http://monitoring.amazonaws.com/doc/` + cloudWatchVersion + `/"><Error><Type>Sender</Type>` +
	`<Code>InvalidAction</Code><Message>Roundtable does not support CloudWatch's Query (XML) protocol. ` +
	`Upgrade to an AWS SDK or CLI that uses JSON or CBOR for CloudWatch.</Message></Error></ErrorResponse>`

// isQueryFor reports whether a form is for a service. STS shares its protocol with IAM, and with CloudWatch
// in older SDKs. The signature tells them apart, or else the form's Version.
func isQueryFor(r *http.Request, signingName, version string) bool {
	if signature := r.Header.Get("Authorization"); signature != "" {
		return strings.Contains(signature, "/"+signingName+"/aws4_request")
	}
	// Whoever reads the rest of the body gets any error again.
	start, _ := io.ReadAll(io.LimitReader(r.Body, fairshare.SmallBody))
	r.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(start), r.Body), r.Body}
	form, _ := url.ParseQuery(string(start))
	return form.Get("Version") == version
}

func refuseCloudWatchQuery(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "text/xml")
	w.WriteHeader(http.StatusBadRequest)
	_, _ = io.WriteString(w, queryRefusal)
}
