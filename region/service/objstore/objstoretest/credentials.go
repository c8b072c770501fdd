package objstoretest

import (
	"os"
	"strings"
	"testing"
)

// The keys that UseDummyCredentials sets.
const AccessKey, SecretKey = "test", "test-secret"

// UseDummyCredentials hides the developer's AWS configuration from a test and its child processes.
func UseDummyCredentials(t *testing.T) { SetDummyCredentials(t.Setenv) }

// SetDummyCredentials is UseDummyCredentials for a TestMain, which parallel tests need.
func SetDummyCredentials(setenv func(name, value string)) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			setenv(name, "")
		}
	}
	setenv("AWS_ACCESS_KEY_ID", AccessKey)
	setenv("AWS_SECRET_ACCESS_KEY", SecretKey)
	setenv("AWS_EC2_METADATA_DISABLED", "true")
	setenv("AWS_CONFIG_FILE", os.DevNull)
	setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
}
