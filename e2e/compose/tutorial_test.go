//go:build unix

package compose

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/e2e/manual/document"
)

const (
	tutorialPage = "../../docs/start/orders-tutorial.md"
	// hostImage replaces the official images of PostgreSQL and Python, which would need a registry.
	// It runs the programs of this machine's /usr.
	hostImage = project + ":host"
)

// hostServices override the profile's images. The entry point of PostgreSQL does what the official
// one does with the same variables.
const hostServices = `services:
  postgres:
    image: %[1]s
    user: nobody
    volumes: ["/usr:/usr:ro"]
    tmpfs: ["/data:mode=1777"]
    environment: {PATH: "%[2]s:/usr/bin", PGDATA: /data/pg, PGHOST: /data}
    command:
      - bash
      - -ec
      - |
        echo "$$POSTGRES_PASSWORD" > /data/password
        initdb --username "$$POSTGRES_USER" --pwfile /data/password --auth-local trust --auth-host scram-sha-256 --encoding UTF8 --no-locale --no-sync
        echo "host all all all scram-sha-256" >> "$$PGDATA/pg_hba.conf"
        echo "CREATE DATABASE $$POSTGRES_DB" | postgres --single postgres
        exec postgres -k /data -h '*'
  notify:
    image: %[1]s
    volumes: ["/usr:/usr:ro"]
`

// startTutorial runs the tutorial's commands up to its results. The returned function runs the rest,
// and compares the output with the page's.
func (d *deployment) startTutorial() (finish func()) {
	d.t.Helper()
	postgres, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	_, noAWS := exec.LookPath("aws")
	_, noPython := os.Stat("/usr/bin/python3")
	if runtime.GOOS != "linux" || len(postgres) == 0 || noAWS != nil || noPython != nil {
		const missing = "the tutorial needs the AWS CLI, and Debian's PostgreSQL and Python: run make setup"
		if os.Getenv("CI") == "true" {
			d.t.Fatal(missing)
		}
		return func() { d.t.Log(missing) }
	}
	run := d.tutorialShell(d.replaceImages(filepath.Dir(postgres[0])))
	blocks := document.Read(d.t, tutorialPage)
	results := slices.IndexFunc(blocks, func(b document.Block) bool { return b.Heading == "See the results" })
	if results < 0 {
		d.t.Fatal("the tutorial has no results")
	}
	run(blocks[:results])
	return func() { run(blocks[results:]) }
}

// tutorialShell returns a function that runs blocks with the names and ports of the test's
// deployment. Exported variables carry over.
func (d *deployment) tutorialShell(override string) func([]document.Block) {
	compose := composeCommand()
	dir := d.t.TempDir()
	if err := os.Symlink(os.Getenv("ROUNDTABLE_BINARY"), filepath.Join(dir, "roundtable")); err != nil {
		d.t.Fatal(err)
	}
	adapt := strings.NewReplacer(
		"docker compose -p roundtable", compose+" -p "+project, "compose.yaml", "compose.yaml -f "+override,
		"roundtable-postgres", project+"-postgres", "roundtable-notify", project+"-notify",
		"127.0.0.1:", "127.0.0.1:"+d.ports, "$PWD/.roundtable/bin", dir,
	)
	// The AWS CLI must not find the machine's configuration.
	env := append(slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "AWS_") }),
		"AWS_CONFIG_FILE="+os.DevNull, "AWS_SHARED_CREDENTIALS_FILE="+os.DevNull, "AWS_EC2_METADATA_DISABLED=true")
	exported := filepath.Join(dir, "exported")
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	return func(blocks []document.Block) {
		output := ""
		for _, b := range blocks {
			switch {
			case b.Skip != "":
			case b.Language == "sh":
				script := fmt.Sprintf("[ ! -e '%[1]s' ] || . '%[1]s'\ncd ../..\n%[2]sexport -p > '%[1]s'", exported, adapt.Replace(b.Text))
				output = d.bash(3*time.Minute, env, "-ec", script)
			case !strings.Contains(words(output), words(b.Text)):
				d.t.Errorf("%s:%d shows\n%sbut the commands printed\n%s", b.File, b.Line, b.Text, output)
			}
		}
	}
}

// replaceImages builds hostImage, and returns a compose file that uses it.
func (d *deployment) replaceImages(postgresDir string) string {
	d.t.Helper()
	dir := d.t.TempDir()
	must := func(err error) {
		if err != nil {
			d.t.Fatal(err)
		}
	}
	must(os.MkdirAll(filepath.Join(dir, "root", "etc"), 0o755))
	for _, name := range []string{"bin", "lib", "lib64"} {
		must(os.Symlink("usr/"+name, filepath.Join(dir, "root", name)))
	}
	for name, text := range map[string]string{
		"Dockerfile":      "FROM scratch\nCOPY root /\n",
		"root/etc/passwd": "root:x:0:0::/:/bin/sh\nnobody:x:65534:65534::/:/bin/sh\n",
		"override.yaml":   fmt.Sprintf(hostServices, hostImage, postgresDir),
	} {
		must(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	d.docker("build", "-q", "-t", hostImage, dir)
	return filepath.Join(dir, "override.yaml")
}
