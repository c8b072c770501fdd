package main

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/region/protocol/validate"
)

// serviceLink matches the variables that Kubernetes sets for a Service named roundtable.
var serviceLink = regexp.MustCompile(`_SERVICE_(HOST|PORT)|_PORT(_[0-9]|$)`)

// unreadVariables returns the names of the variables that no command reads, except for those of Kubernetes.
func unreadVariables(root *cobra.Command) (names []string) {
	known := map[string]bool{failoverVariable: true, failoverAPIVariable: true}
	for queue := []*cobra.Command{root}; len(queue) > 0; queue = append(queue[1:], queue[0].Commands()...) {
		queue[0].LocalFlags().VisitAll(func(f *pflag.Flag) { known[variable(f.Name)] = true })
	}
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); !known[name] && !serviceLink.MatchString(name) {
			names = append(names, name)
		}
	}
	return names
}

// unknownVariables returns a warning for each ROUNDTABLE_ variable that no command reads.
func unknownVariables(root *cobra.Command) (warnings []string) {
	for _, name := range unreadVariables(root) {
		if strings.HasPrefix(canonicalVariable(name), variable("")) {
			warnings = append(warnings, name+": unknown variable, ignored")
		}
	}
	return warnings
}

func canonicalVariable(name string) string {
	return strings.ToUpper(strings.ReplaceAll(strings.TrimFunc(name, isBlank), "-", "_"))
}

// refuseMisspeltVariables fails if a variable that no command reads resembles one of the flags, which must have their
// final values. Other unknown variables may belong to a script or to a newer release, and must not stop a node.
func refuseMisspeltVariables(flags *pflag.FlagSet) error {
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		if meant := likelySetting(flags, canonicalVariable(name)); meant != "" && name != variable(meant) && slices.Contains(unreadVariables(root(nil)), name) {
			return fmt.Errorf("the variable %q is not a setting: rename it to %s, or unset it", name, variable(meant))
		}
	}
	return nil
}

// likelySetting returns the flag that a variable was probably meant to set, or "".
func likelySetting(flags *pflag.FlagSet, name string) (setting string) {
	const maxTypos = 2
	if validate.EditDistance(name[:min(len(name), len(variable("")))], variable("")) > maxTypos {
		return ""
	}
	fewest := maxTypos + 1
	flags.VisitAll(func(f *pflag.Flag) {
		allowed := maxTypos
		if len(f.Name) < 10 { // short names are close to unrelated words
			allowed = 1
		}
		if d := validate.EditDistance(name, variable(f.Name)); d <= allowed && d < fewest && f.Name != "help" {
			setting, fewest = f.Name, d
		}
	})
	if setting != "" {
		return setting
	}
	// A guessed name, such as ENCRYPTION_KEY or GOSSIP_KEY_FILE, counts only if it leaves a protection off.
	if strings.HasPrefix(name, variable("encrypt")) || slices.Contains([]string{variable("key"), variable("master-key")}, withoutFileSuffix(name)) {
		if flags.Changed(keyFileFlag) || flags.Changed(keyCommandFlag) {
			return ""
		}
		return keyFileFlag
	}
	for _, s := range protectiveSettings {
		isSet := flags.Changed(s) || os.Getenv(variable(s)) != ""
		if flags.Lookup(s) != nil && !isSet && withoutFileSuffix(name) == withoutFileSuffix(variable(s)) {
			return s
		}
	}
	return ""
}

func withoutFileSuffix(name string) string {
	return strings.TrimSuffix(strings.TrimSuffix(name, "_PATH"), "_FILE")
}
