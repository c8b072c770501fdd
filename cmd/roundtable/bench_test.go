package main

import (
	"strings"
	"testing"
)

func TestProfilesAreOfLocalNodes(t *testing.T) {
	cmd := root(nil)
	cmd.SetArgs([]string{"bench", "--endpoint", "http://127.0.0.1:1", "--cpu-profile", t.TempDir()})
	if err := cmd.ExecuteContext(t.Context()); err == nil || !strings.Contains(err.Error(), "--cpu-profile requires --local") {
		t.Errorf("--cpu-profile without --local: %v", err)
	}
}
