package main

import (
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// The files in testdata/released say what releases offered, one fact per line. Unlike the
// reference, they are never regenerated, so a removal fails. To add a release:
//
//	go test ./cmd/roundtable -run TestReleasedNames -release NAME

var newRelease = flag.String("release", "", "write the unreleased names to testdata/released/`NAME`.txt")

func TestReleasedNames(t *testing.T) {
	current := slices.Concat(commandFacts(root(nil)), literalVariableFacts(t), metricFacts(t))
	for name, option := range localOptions {
		current = append(current, fmt.Sprintf("dynamodb-local-option -%s takes-value=%t", name, option.takesValue))
	}
	slices.Sort(current)
	current = slices.Compact(current)
	released := releasedLines(t, "*.txt")
	for _, fact := range released {
		if _, found := slices.BinarySearch(current, fact); !found {
			t.Errorf("released, but removed or changed: %s", fact)
		}
	}
	if *newRelease == "" || t.Failed() {
		return
	}
	added := slices.DeleteFunc(current, func(fact string) bool { return slices.Contains(released, fact) })
	name := filepath.Join("testdata/released", *newRelease+".txt")
	if _, err := os.Stat(name); err == nil {
		t.Fatalf("%s already exists", name)
	}
	if err := os.WriteFile(name, []byte(strings.Join(added, "\n")+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
}

// releasedLines returns the lines of the matching files in testdata/released, without comments.
func releasedLines(t *testing.T, pattern string) (lines []string) {
	names, err := filepath.Glob(filepath.Join("testdata/released", pattern))
	if err != nil || len(names) == 0 {
		t.Fatalf("testdata/released has no %s (error: %v)", pattern, err)
	}
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
				lines = append(lines, line)
			}
		}
	}
	return lines
}

// commandFacts describes cmd and its subcommands under each of their names, so that a command can
// be renamed if its old name stays as an alias.
func commandFacts(cmd *cobra.Command) (facts []string) {
	cmd.InitDefaultHelpFlag()
	cmd.InitDefaultVersionFlag()
	own := []string{"command"}
	flags := cmd.Flags()
	flags.AddFlagSet(cmd.InheritedFlags())
	flags.VisitAll(func(f *pflag.Flag) { own = append(own, flagFacts(f, flags.Lookup(configFlag) != nil)...) })
	for _, name := range append([]string{cmd.Name()}, cmd.Aliases...) {
		for _, fact := range own {
			facts = append(facts, name+": "+fact)
		}
		for _, sub := range cmd.Commands() {
			for _, fact := range commandFacts(sub) {
				facts = append(facts, name+" "+fact)
			}
		}
	}
	return facts
}

// flagFacts describes a flag, with the variable and the configuration key that loadSettings gives it.
func flagFacts(f *pflag.Flag, hasConfig bool) []string {
	facts := []string{fmt.Sprintf("flag --%s %s", f.Name, f.Value.Type())}
	if f.Shorthand != "" {
		facts = append(facts, fmt.Sprintf("flag --%s shorthand -%s", f.Name, f.Shorthand))
	}
	if f.NoOptDefVal != "" && f.Value.Type() != "bool" {
		facts = append(facts, fmt.Sprintf("flag --%s value is optional", f.Name))
	}
	if f.Name == "help" || f.Annotations[commandLineAnnotation] != nil {
		return facts
	}
	if hasConfig && f.Name != configFlag {
		facts = append(facts, "key "+f.Name)
	}
	return append(facts, "variable "+variable(f.Name))
}

var (
	readsEnvironment = regexp.MustCompile(`os\.(Getenv|LookupEnv)`)
	variableLiteral  = regexp.MustCompile(`"((?:ROUNDTABLE|AWS|OTEL)_[A-Z_]*[A-Z])"`)
)

// literalVariableFacts finds the variables that the source reads by name rather than through a flag.
func literalVariableFacts(t *testing.T) (facts []string) {
	visit := func(path string, _ fs.DirEntry, err error) error {
		forTests := strings.HasSuffix(path, "_test.go") || strings.HasSuffix(filepath.Dir(path), "test")
		if err != nil || forTests || !strings.HasSuffix(path, ".go") {
			return err
		}
		text, err := os.ReadFile(path)
		if err != nil || !readsEnvironment.Match(text) {
			return err
		}
		for _, m := range variableLiteral.FindAllSubmatch(text, -1) {
			facts = append(facts, "variable "+string(m[1]))
		}
		return nil
	}
	for _, layer := range []string{"../../cmd", "../../region"} {
		if err := filepath.WalkDir(layer, visit); err != nil {
			t.Fatal(err)
		}
	}
	return facts
}

func metricFacts(t *testing.T) (facts []string) {
	for _, m := range declaredMetrics(t) {
		facts = append(facts, "metric "+m.name+" "+m.kind)
		for _, label := range m.labels {
			facts = append(facts, "metric "+m.name+" label "+label)
		}
	}
	return facts
}
