package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestInitRefusesInvalidSettings(t *testing.T) {
	for flags, want := range map[string]string{
		"--set memory=1":                        "no setting",
		"--set memory-mb=much":                  "invalid argument",
		"--set memory-mb=1":                     "not enough",
		"--set log-level=loud":                  "--log-level",
		"--set pitr-interval=1h":                "between 10s and 5m",
		"--set pitr-interval=0":                 "between 10s and 5m",
		"--set log-level":                       "needs a value",
		"--set pprof=yes --set pprof=no":        "set twice",
		"--object-store /mnt/backups":           "must be s3://",
		"--set any-credentials=true":            "is generated",
		"--object-store s3://key:secret@bucket": "takes no credentials",
	} {
		dir := filepath.Join(t.TempDir(), "deployment")
		if _, _, err := runCommand(t, "init eu/z/a=h --dir "+dir+" "+flags); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", flags, err, want)
		}
		if _, err := os.Stat(dir); err == nil {
			t.Errorf("%s: the folder was created", flags)
		}
	}
}

func TestServeReadsTheSettingsOfInit(t *testing.T) {
	dir := t.TempDir()
	if _, _, err := runCommand(t, "init eu/1/no=h us/1/a=i --set scrub-every=2d --set console=off --dir "+dir); err != nil {
		t.Fatal(err)
	}
	cmd, err := parseCommand(t, "serve --config "+filepath.Join(dir, "nodes/eu/no/node.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	for flag, want := range map[string]string{"node-id": "no", "zone": "1", "scrub-every": "48h0m0s", "console": "false", "pitr-interval": "1m0s", "remotes": "[us=i:7000]", "routing-listen": ":8001"} {
		if got := cmd.Flag(flag).Value.String(); got != want {
			t.Errorf("%s is %q, want %q", flag, got, want)
		}
	}
}

func TestInitSaysWhatIsNew(t *testing.T) {
	dir := t.TempDir()
	for _, c := range []struct {
		node                         string
		deployment, region, outdated bool
		global                       bool
	}{
		{node: "eu/1/a=h", deployment: true, region: true},
		{node: "eu/2/b=i", outdated: true},
		{node: "ue/3/c=j", region: true, global: true},
	} {
		out, _, err := runCommand(t, "init --dir "+dir+" "+c.node)
		if err != nil || strings.Contains(out, "Created a new deployment") != c.deployment ||
			strings.Contains(out, "is new, so") != c.region || strings.Contains(out, "a second region") != c.outdated ||
			strings.Contains(out, "https://j:8001") != c.global || strings.Contains(out, "Added the global endpoint") != c.global {
			t.Errorf("%+v: %v\n%s", c, err, out)
		}
	}
}
