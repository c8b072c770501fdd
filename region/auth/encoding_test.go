package auth

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/storage/textfile/textfiletest"
)

const (
	iniSample  = "[a]\naws_access_key_id = id\naws_secret_access_key = hunter2\n"
	jsonSample = `{"Users": {"a": {"AccessKeys": [{"AccessKeyId": "id", "SecretAccessKey": "hunter2"}]}}` + "\n"
)

func TestCredentialsEncodings(t *testing.T) {
	for _, text := range []string{iniSample, iniSample + "aws_access_key_id = id\n", jsonSample + "}\n"} {
		for name, file := range textfiletest.Encodings(text) {
			if keys, _, err := ParseKeys(file); err != nil || keys["id"].Secret != "hunter2" {
				t.Errorf("%q (%s): %v", text, name, err)
			}
		}
	}
}

func TestAmbiguousCredentials(t *testing.T) {
	for text, want := range map[string]string{
		iniSample + "aws_access_key_id = other":         "line 4 sets aws_access_key_id",
		iniSample + "aws_session_token: hunter2==":      "name = value",
		iniSample + `aws_session_token = "hunter2 #1"`:  "inside the quotes",
		iniSample + "aws_session_token = “hunter2”":     "typographic",
		iniSample + "aws_session_token = hunter2\u200b": "invisible",
		iniSample + "aws_session_token = hunter2\xe4":   "UTF-8",
		iniSample + "[b] aws_access_key_id = other":     "line of its own",
		jsonSample + `, "Users": {}}`:                   "duplicate",
		jsonSample + "}{}":                              "after top-level value",
	} {
		_, _, err := ParseKeys([]byte(text))
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestJWKSFileEncodings(t *testing.T) {
	const keys = `"keys": [{"kty": "OKP", "crv": "Ed25519", "x": "WGZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmY"}]`
	path := filepath.Join(t.TempDir(), "jwks.json")
	load := func(file []byte) error {
		if err := os.WriteFile(path, file, 0o600); err != nil {
			t.Fatal(err)
		}
		_, _, err := ParseKeys(fmt.Appendf(nil, `%s, "OpenIDConnectProviders": {"https://issuer.example": {"ClientIDList": ["a"], "JWKS": %q}}}`, jsonSample, path))
		return err
	}
	for name, file := range textfiletest.Encodings("{\n" + keys + "\n}\n") {
		if err := load(file); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, bad := range []string{"{" + keys + "," + keys + "}", "{" + keys + "}{" + keys + "}"} {
		if err := load([]byte(bad)); !strings.Contains(fmt.Sprint(err), path) {
			t.Errorf("%s: %v", bad, err)
		}
	}
}

func TestPaddedKeyIsReported(t *testing.T) {
	path := filepath.Join(t.TempDir(), "users.json")
	if err := os.WriteFile(path, []byte(strings.Replace(jsonSample, "hunter2", "hunter2 ", 1)+"}"), 0o600); err != nil {
		t.Fatal(err)
	}
	var logged strings.Builder
	_, err := New(Options{File: path, Logger: slog.New(slog.NewTextHandler(&logged, nil))})
	if got := logged.String(); err != nil || !strings.Contains(got, "white space") || strings.Contains(got, "hunter2") {
		t.Errorf("%q, %v", got, err)
	}
}
