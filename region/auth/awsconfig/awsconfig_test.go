package awsconfig

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"golang.org/x/text/encoding/unicode"
)

// configure replaces the AWS environment with a credentials file and NAME=VALUE pairs.
func configure(t *testing.T, text, variables string) {
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	file := filepath.Join(t.TempDir(), "credentials")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
	t.Setenv("AWS_CONFIG_FILE", os.DevNull)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	for pair := range strings.FieldsSeq(variables) {
		name, value, _ := strings.Cut(pair, "=")
		t.Setenv(name, value)
	}
}

func TestOrderOfSources(t *testing.T) {
	const (
		file    = "[default]\naws_access_key_id=file\naws_secret_access_key=s\n[p]\naws_access_key_id=p\naws_secret_access_key=s\nregion=of-p\n"
		keys    = "AWS_ACCESS_KEY_ID=env AWS_SECRET_ACCESS_KEY=s "
		aliases = "AWS_ACCESS_KEY=alias AWS_SECRET_KEY=s"
	)
	utf16, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(file)
	for name, tt := range map[string]struct {
		file, variables string
		o               Options
		upTo            Sources
		want            string
	}{
		"file":            {file, "", Options{DefaultRegion: "r"}, All, "file r"},
		"profile":         {file, "AWS_DEFAULT_PROFILE=p", Options{DefaultRegion: "r"}, All, "p of-p"},
		"environment":     {file, keys + "AWS_PROFILE=p AWS_REGION=e", Options{}, All, "env e"},
		"options":         {file, keys + "AWS_REGION=e", Options{Profile: "p", Region: "o"}, All, "p o"},
		"colons":          {strings.ReplaceAll(file, "=", ": "), "", Options{}, All, "file "},
		"aliases":         {file, aliases, Options{}, All, "alias "},
		"missing profile": {file, "AWS_PROFILE=q", Options{}, All, "invalid"},
		"unused profile":  {file, keys + "AWS_PROFILE=q", Options{}, StaticKeys, "env "},
		"needed profile":  {file, aliases + " AWS_PROFILE=q", Options{RequireProfile: true}, StaticKeys, "invalid"},
		"ignored aliases": {file, aliases, Options{IgnoreAliases: true}, StaticKeys, "file "},
		"BOM":             {"\ufeff" + file, "", Options{}, StaticKeys, "file "},
		"UTF-16":          {utf16, "", Options{}, StaticKeys, "file "},
		"no keys":         {"[p]\nregion=r\n", "AWS_PROFILE=p", Options{}, StaticKeys, " r"},
	} {
		t.Run(name, func(t *testing.T) {
			configure(t, tt.file, tt.variables)
			for o := tt.o; o.Sources <= tt.upTo; o.Sources++ {
				got := "invalid"
				if c, err := Load(t.Context(), o); err == nil {
					keys, _ := c.Credentials.Retrieve(t.Context())
					got = keys.AccessKeyID + " " + c.Region
				}
				if got != tt.want {
					t.Errorf("%+v: got %q, want %q", o, got, tt.want)
				}
			}
		})
	}
}

func TestInstanceMetadataIsOptIn(t *testing.T) {
	configure(t, "", "AWS_DEFAULTS_MODE=auto")
	for _, sources := range []Sources{NoMetadata, Configured, All} {
		c, err := Load(t.Context(), Options{Sources: sources})
		if err != nil {
			t.Fatal(err)
		}
		disabled := c.ConfigSources[0].(config.LoadOptions).EC2IMDSClientEnableState == imds.ClientDisabled
		if disabled != (sources == NoMetadata) || (c.Credentials == nil) != (sources == Configured) || c.DefaultsMode != aws.DefaultsModeStandard {
			t.Errorf("sources %d: metadata disabled %t, credentials %T, mode %s", sources, disabled, c.Credentials, c.DefaultsMode)
		}
	}
}

func TestErrorsOmitProcessOutput(t *testing.T) {
	configure(t, "[default]\ncredential_process = echo hunter2\n", "")
	c, err := Load(t.Context(), Options{Sources: NoMetadata})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Credentials.Retrieve(t.Context()); err == nil || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("got %v", err)
	}
}
