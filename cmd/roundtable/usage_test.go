package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestUsageOutput(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"region": "eu", "month": %q, "by": %q, "total": {"readUnits": 1234.5}, "rows": [
			{"account": "111122223333", "accountName": "shop", "tagValue": "=1+1", "readUnits": 1234.5, "storedBytes": 2048}, {"tagValue": "007"}, {"tagValue": "a,\u001b[2J\nb"}, {}],
			"gaps": [{"from": "2027-03-01", "to": "2027-03-02", "reason": "nothing was recorded"}]}`, r.FormValue("month"), r.FormValue("by"))
	}))
	defer node.Close()
	args := "usage --by tag:team --month 2027-03 --endpoint " + node.URL
	out, warnings, err := runCommand(t, args+" --csv")
	const want = `region,month,account,account_name,tag_value,read_units,write_units,replicated_write_units,stored_bytes,backup_bytes,replicated_bytes,complete
eu,2027-03,'111122223333,shop,'=1+1,1234.5,0,0,2048,0,0,false
eu,2027-03,,,'007,0,0,0,0,0,0,false
eu,2027-03,,,"a,\u001b[2J\u000ab",0,0,0,0,0,0,false
eu,2027-03,,,(untagged),0,0,0,0,0,0,false
`
	if err != nil || out != want || !strings.Contains(warnings, "2027-03-01 to 2027-03-02 may be incomplete: nothing was recorded") {
		t.Errorf("%v\n%s%s", err, out, warnings)
	}
	out, _, err = runCommand(t, args)
	if err != nil || strings.Count(out, "\n") != 8 || strings.Contains(out, "\x1b") || strings.Count(out, "1,234.5") != 2 || !strings.Contains(out, "2.0 KiB") {
		t.Errorf("%v\n%s", err, out)
	}
	expectJSON(t, args, 0, `"readUnits":1234.5`, `"gaps":[{`)
	if _, _, err := runCommand(t, args+" --csv --json"); err == nil {
		t.Error("two formats were accepted")
	}
}
