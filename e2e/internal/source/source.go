// Package source gives tests the source code of earlier commits.
package source

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// Extract writes a commit's files to dir, replacing what an interrupted run has left there, and downloads
// the modules that they need. Both paths are absolute.
func Extract(repository, commit, dir string) error {
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o755)); err != nil {
		return err
	}
	archive := filepath.Join(dir, "source.tar")
	if err := Run(repository, "git", "archive", "--output", archive, commit); err != nil {
		return err
	}
	if err := Run(dir, "tar", "-xf", archive); err != nil {
		return err
	}
	return Run(dir, filepath.Join(repository, "e2e", "harness", "retry.sh"), "go", "mod", "download")
}

// Run runs a program in dir. An error includes the program's output.
func Run(dir, program string, args ...string) error {
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w\n%s", cmd.Args, err, out)
	}
	return nil
}
