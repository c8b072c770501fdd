package auth_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/storage/textfile/textfiletest"
)

func TestDigest(t *testing.T) {
	digest := func(text []byte) string {
		t.Helper()
		path := filepath.Join(t.TempDir(), "credentials")
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		return newVerifier(t, auth.Options{File: path}).Digest()
	}
	const (
		keys     = `"AccessKeys": [{"AccessKeyId": "id", "SecretAccessKey": "secret"}]`
		policies = `"Policies": [{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}]`
		users    = `{"Users": {"app": {` + keys + `, ` + policies + `}}}`
		profile  = "[app]\naws_access_key_id = id\naws_secret_access_key = secret\n"
	)
	seen := map[string]bool{"": true}
	for _, equal := range [][]string{
		{users, "{\n\t\"Users\":{\"app\":{" + policies + ",\n" + keys + "}}}\n"},
		{strings.Replace(users, "Allow", "Deny", 1)},
		{strings.Replace(users, "secret", "other", 1)},
		{profile, "# comment\n[app]\naws_secret_access_key=secret\nregion = eu\naws_access_key_id=id"},
		{strings.Replace(profile, "= secret", "= other", 1)},
		{strings.Replace(profile, "app", "other", 1)},
	} {
		want := digest([]byte(equal[0]))
		if seen[want] {
			t.Errorf("%q has the digest of other credentials", equal[0])
		}
		seen[want] = true
		for _, text := range equal {
			for encoding, file := range textfiletest.Encodings(text) {
				if digest(file) != want {
					t.Errorf("%q (%s) differs from %q", text, encoding, equal[0])
				}
			}
		}
	}
}
