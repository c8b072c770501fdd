package main

import (
	"testing"

	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/iam/accounts"
)

func TestQuotasAreReadAndShown(t *testing.T) {
	for text, want := range map[string]string{"100GiB": "1.0 KiB of 100 GiB", "0": "1.0 KiB of 0 B", "unlimited": "1.0 KiB of unlimited", "1,5GB": "", "-1": "", "": ""} {
		a := accounts.Description{Quotas: map[identity.Quota]int64{}, Used: map[identity.Quota]int64{identity.StoredBytes: 1024}}
		limit, err := parseQuota(identity.StoredBytes, text)
		if limit >= 0 {
			a.Quotas[identity.StoredBytes] = limit
		}
		if got := quotaCell(a, identity.StoredBytes); (err != nil) != (want == "") || err == nil && got != want {
			t.Errorf("%q is shown as %q, %v", text, got, err)
		}
	}
	if _, err := parseQuota(identity.Tables, "5KB"); err == nil {
		t.Error("a number of tables has a unit")
	}
}
