package auth_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/auth"
)

func TestReloadRefusesExampleSecrets(t *testing.T) {
	file := filepath.Join(t.TempDir(), "credentials")
	write := func(secret string) {
		if err := os.WriteFile(file, []byte("[app]\naws_access_key_id = A\naws_secret_access_key = "+secret), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	is := func(want string) func(string) bool { return func(secret string) bool { return secret == want } }
	write("private")
	v, err := auth.New(auth.Options{File: file, IsExample: is("well-known")})
	if err != nil {
		t.Fatal(err)
	}
	write("well-known")
	if err := v.Reload(); err == nil || !strings.Contains(err.Error(), "key of app is a published example") {
		t.Errorf("reload: %v", err)
	}
	if len(v.Review(is("private")).WeakUsers) != 1 {
		t.Error("the previous key is no longer in use")
	}
}
