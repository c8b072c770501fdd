package terraform_test

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/harness"
)

const (
	example = "../../deploy/terraform"
	// installed is where setup.sh puts OpenTofu and the provider.
	installed = "../../.roundtable/terraform"
	// commandTimeout is far below the provider's own timeouts, which exceed that of go test.
	commandTimeout = 8 * time.Minute
)

// workspace is a directory with a configuration and its state.
type workspace struct {
	t           *testing.T
	binary, dir string
	env         []string
}

// newWorkspace copies the files that match the patterns into a new directory.
func newWorkspace(t *testing.T, endpoint string, patterns ...string) *workspace {
	binary, provider := findTofu(t)
	home := t.TempDir()
	w := &workspace{t: t, binary: binary, dir: harness.Dir(t)}
	for _, pattern := range patterns {
		files, err := filepath.Glob(pattern)
		check(t, err)
		for _, file := range files {
			text, err := os.ReadFile(file)
			check(t, err)
			w.write(filepath.Base(file), string(text))
		}
	}

	// No registry is listed, so nothing is downloaded. With a running provider OpenTofu needs no init.
	settings := filepath.Join(home, "tofurc")
	check(t, os.WriteFile(settings, fmt.Appendf(nil, `provider_installation {
		filesystem_mirror { path = %q }
	}`, home), 0o600))

	// Requests to a service for which the configuration has no endpoint arrive here, not at AWS.
	stray := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t.Errorf("the configuration has no endpoint for %s %s %s", r.Method, r.URL, r.Header.Get("X-Amz-Target"))
		w.WriteHeader(http.StatusForbidden)
	}))
	t.Cleanup(stray.Close)

	w.env = []string{
		"HOME=" + home, "TF_CLI_CONFIG_FILE=" + settings, "TF_IN_AUTOMATION=1", "TF_INPUT=0", "CHECKPOINT_DISABLE=1",
		"AWS_ACCESS_KEY_ID=key", "AWS_SECRET_ACCESS_KEY=secret", "AWS_EC2_METADATA_DISABLED=true", "AWS_ENDPOINT_URL=" + stray.URL,
		"TF_VAR_endpoint=" + endpoint,
		"GOGC=400", // the provider spends much of its start in garbage collection
	}
	w.env = append(w.env, startProvider(t, provider, w.env))
	return w
}

// findTofu returns the programs of OpenTofu and the provider.
func findTofu(t *testing.T) (binary, provider string) {
	root, err := filepath.Abs(installed)
	check(t, err)
	found, err := filepath.Glob(filepath.Join(root, "plugins/*/hashicorp/aws/*", runtime.GOOS+"_"+runtime.GOARCH, "terraform-provider-aws*"))
	check(t, err)
	if len(found) == 0 {
		harness.Missing(t, "OpenTofu and the AWS provider are not installed: run e2e/terraform/setup.sh")
	}
	return filepath.Join(root, "bin/tofu"), found[0]
}

func (w *workspace) write(name, text string) {
	check(w.t, os.WriteFile(filepath.Join(w.dir, name), []byte(text), 0o600))
}

// run returns the standard output of a command that must succeed.
func (w *workspace) run(command string, args ...string) string {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), commandTimeout)
	defer cancel()
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, w.binary, append([]string{command, "-no-color"}, args...)...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = w.dir, w.env, &stdout, &stderr
	// When interrupted, OpenTofu also cancels the provider's work.
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, 30*time.Second
	begin := time.Now()
	if err := cmd.Run(); err != nil {
		w.t.Fatalf("tofu %s: %v\n%s%s", command, err, &stdout, &stderr)
	}
	w.t.Logf("tofu %s took %v", command, time.Since(begin).Round(time.Second))
	return stdout.String()
}

// apply applies the configuration, which must take exactly the given actions.
func (w *workspace) apply(summary string) {
	w.t.Helper()
	if out := w.run("apply", "-auto-approve"); !strings.Contains(out, "Resources: "+summary+".") {
		w.t.Fatalf("want %s:\n%s", summary, out)
	}
}

func (w *workspace) wantEmptyPlan() {
	w.t.Helper()
	w.run("plan", "-detailed-exitcode")
}

// importAll imports resources, given as IDs by address. They must match the configuration.
func (w *workspace) importAll(ids map[string]string) {
	w.t.Helper()
	var blocks strings.Builder
	for address, id := range ids {
		fmt.Fprintf(&blocks, "import {\n  to = %s\n  id = %q\n}\n", address, id)
	}
	w.write("import.tf", blocks.String())
	w.apply(fmt.Sprintf("%d imported, 0 added, 0 changed, 0 destroyed", len(ids)))
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
