package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	deployment "github.com/roundtabledb/roundtable/cmd/tools/local"
)

// startTestRegion runs a region whose nodes are processes of the test binary.
func startTestRegion(t *testing.T, nodes int) (context.Context, []*deployment.Node) {
	t.Helper()
	t.Setenv(asProgram, "1")
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	d, err := deployment.New(deployment.Options{Binary: os.Args[0], Folder: t.TempDir(), Nodes: nodes})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() })
	if err := d.Start(ctx); err != nil {
		t.Fatal(err)
	}
	return ctx, d.Nodes()
}

func TestRemovedNodeExitStatus(t *testing.T) {
	ctx, nodes := startTestRegion(t, 3)
	removed := nodes[2]
	expectExit := func(when string) {
		t.Helper()
		err := removed.Process().Wait(ctx)
		log := removed.Process().Output()
		exit, ok := errors.AsType[*exec.ExitError](err)
		if !ok || exit.ExitCode() != exitRemoved || !strings.Contains(log, "do not restart it") || strings.Contains(log, "fatal error") {
			t.Fatalf("%s: got %v, want status %d and the removal message:\n%s", when, err, exitRemoved, log)
		}
	}
	if err := changeNode(ctx, nodes[0].Operations, removed.ID, "remove", true); err != nil {
		t.Fatal(err)
	}
	expectExit("while running")
	if err := removed.Start(); err != nil {
		t.Fatal(err)
	}
	expectExit("after a restart")
	if got := exitStatus(errors.New("disk failure")); got != 1 {
		t.Errorf("other errors exit with status %d, want 1", got)
	}
}

func TestInstall(t *testing.T) {
	t.Setenv(asProgram, "1")
	const prefix = "/opt/data base"
	stage := t.TempDir()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "../../deploy/release/install.sh", self, prefix, stage).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, file := range []string{"bin/roundtable", "share/doc/roundtable/docs/reference/settings.md", "share/doc/roundtable/docs/design"} {
		if _, err := os.Stat(filepath.Join(stage, prefix, file)); err != nil {
			t.Error(err)
		}
	}
	unit, err := os.ReadFile(filepath.Join(stage, prefix, "lib/systemd/system/roundtable.service"))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`ExecStart="` + prefix + `/bin/roundtable" serve `, fmt.Sprintf("RestartPreventExitStatus=%d\n", exitRemoved)} {
		if !strings.Contains(string(unit), "\n"+want) {
			t.Errorf("the unit lacks %q:\n%s", want, unit)
		}
	}
}
