package sts

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/protocol/awsquery"
)

func TestParameters(t *testing.T) {
	for query, want := range map[string]string{
		"X-Amz-Date=1&Tags=&ExternalId=a:b":   "<nil>",
		"ExternalId=a":                        "2 to 1224",
		"ExternalId=a+b":                      "pattern",
		"RoleSessionName=other":               "more than once",
		"Policy=":                             "1 to 2048",
		"Policy=" + strings.Repeat("a", 2049): "1 to 2048",
		"Policy=null":                         "needs a Statement",
		"PolicyArns.member.1.arn=a":           "does not support",
		"Tags.member.1.Key=a":                 "does not support",
		"SerialNumber=123456789":              "does not support",
	} {
		body := strings.NewReader("RoleArn=arn:aws:iam::000000000000:role/r&RoleSessionName=s1")
		_, form, err := awsquery.Read(nil, httptest.NewRequest(http.MethodPost, "/?"+query, body), maxBody)
		if err != nil {
			t.Fatal(err)
		}
		if err := validate(form, "ExternalId"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%.40s: %v, want %s", query, err, want)
		}
	}
}
