package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// DynamoDB Local's own command line works as it is typed, so that scripts, compose
// files and test libraries go on as they are:
//
//	-Djava.library.path=./DynamoDBLocal_lib -jar DynamoDBLocal.jar -sharedDb -port 8000
//
// Its options become flags of dev, and --local tells dev whose place it takes.

// localOptions is DynamoDB Local's options, and the flag that each becomes. Those
// that become none ask for what dev does anyway, or has no need of.
var localOptions = map[string]struct {
	flag       string
	takesValue bool
}{
	"port":                    {"--port", true},
	"dbPath":                  {"--data", true},
	"inMemory":                {"--in-memory", false},
	"delayTransientStatuses":  {"--delay-transient-statuses", false},
	"help":                    {"--help", false},
	"sharedDb":                {"", false}, // the default, unlike in DynamoDB Local
	"cors":                    {"", true},  // pages from everywhere may call
	"optimizeDbBeforeStartup": {"", false},
	"disableTelemetry":        {"", false}, // there is none
}

// asTyped is the arguments of a command line. It turns DynamoDB Local's options behind
// the verb dev into flags of dev, and leaves everything else as it is. The program runs
// dev under the name of java: libraries start the image of DynamoDB Local with that.
func asTyped(typed []string) ([]string, error) {
	args := typed[1:]
	if filepath.Base(typed[0]) == "java" {
		if len(args) > 0 && args[0] == "health" { // the health check of the image, which has no other program
			main, _ := os.ReadFile("/proc/1/cmdline") // without it, the default port applies
			return slices.Insert(slices.Clone(args), 1, "--endpoint=http://127.0.0.1:"+devPort(string(main))), nil
		}
		if len(args) == 0 || args[0] != devName {
			args = append([]string{devName}, args...)
		}
	}
	if len(args) < 2 || args[0] != devName {
		return args, nil
	}
	made, local := []string{devName}, false
	for rest := args[1:]; len(rest) > 0; {
		word := rest[0]
		rest = rest[1:]
		name, value, given := strings.Cut(strings.TrimPrefix(word, "-"), "=")
		option, known := localOptions[name]
		switch {
		case !strings.HasPrefix(word, "-") || strings.HasPrefix(word, "--") || word == "-h":
			made = append(made, word)
			continue
		case word == "-jar" && len(rest) > 0:
			rest = rest[1:]
		case strings.HasPrefix(word, "-D"), strings.HasPrefix(word, "-X"): // for Java
		case !known:
			return nil, fmt.Errorf("%s is neither a flag of roundtable dev nor an option of DynamoDB Local; see roundtable dev --help", word)
		case option.takesValue && !given && len(rest) == 0:
			return nil, fmt.Errorf("%s needs a value", word)
		default:
			if option.takesValue && !given {
				value, rest = rest[0], rest[1:]
			}
			if name == "cors" { // a shell has made file names of its *
				rest = rest[nextFlag(rest):]
			}
			if option.flag != "" && option.takesValue {
				made = append(made, option.flag+"="+value)
			} else if option.flag != "" {
				made = append(made, option.flag)
			}
		}
		local = true
	}
	if local {
		made = append(made, "--local")
	}
	return made, nil
}

// devPort returns the port of the dev command that has this NUL-separated command line.
func devPort(cmdline string) string {
	port := cmp.Or(os.Getenv(variable("port")), "8000")
	args := strings.Split(cmdline, "\x00")
	for i, arg := range args {
		switch name, value, given := strings.Cut(arg, "="); {
		case name != "-port" && name != "--port":
		case given:
			port = value
		case i+1 < len(args):
			port = args[i+1]
		}
	}
	return port
}

// nextFlag is where the next word stands that begins with a dash.
func nextFlag(args []string) int {
	if i := slices.IndexFunc(args, func(s string) bool { return strings.HasPrefix(s, "-") }); i >= 0 {
		return i
	}
	return len(args)
}

// sayAsLocal says what DynamoDB Local says when it starts: programs that start one wait
// for a line of it.
func (s *devSettings) sayAsLocal(port int, dir string) {
	fmt.Printf(`This stands in the place of "Initializing DynamoDB Local with the following configuration:"
Port:	%d
InMemory:	%t
DbPath:	%s
SharedDb:	%t
shouldDelayTransientStatuses:	%t
CorsParams:	*

`, port, s.inMemory, cmp.Or(dir, "null"), !s.isolate, s.delay)
}

// refuseLocalData refuses a folder in which DynamoDB Local keeps its tables. Whoever
// names it expects to find them, and would find none.
func refuseLocalData(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil // there is no folder yet, or opening it says what is wrong
	}
	for _, e := range entries {
		if path := filepath.Join(dir, e.Name()); e.Name() == "shared-local-instance.db" || isLocalFile(path) {
			return fmt.Errorf("%s is a DynamoDB Local database, which roundtable cannot read or import: choose another directory and recreate the tables", path)
		}
	}
	return nil
}

// isLocalFile reports whether a file is one of DynamoDB Local's for an access key and a
// region: a database of SQLite by the name of KEY_REGION.db.
func isLocalFile(path string) bool {
	base, ok := strings.CutSuffix(filepath.Base(path), ".db")
	key, region, found := strings.Cut(base, "_")
	if !ok || !found || key == "" || region == "" {
		return false
	}
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	const magic = "SQLite format 3\x00"
	head := make([]byte, len(magic))
	_, err = io.ReadFull(f, head)
	return err == nil && string(head) == magic
}
