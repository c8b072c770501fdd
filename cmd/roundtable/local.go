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

// DynamoDB Local's command line works unchanged, so that scripts, Compose files and test libraries need no edits:
//
//	-Djava.library.path=./DynamoDBLocal_lib -jar DynamoDBLocal.jar -sharedDb -port 8000
//
// Its options are translated to flags of dev, and --local tells dev that it replaces DynamoDB Local.

// localOptions maps DynamoDB Local's options to flags of dev. An option without a flag asks for something that dev
// always does, or does not need.
var localOptions = map[string]struct {
	flag       string
	takesValue bool
}{
	"port":                    {"--port", true},
	"dbPath":                  {"--data", true},
	"inMemory":                {"--in-memory", false},
	"delayTransientStatuses":  {"--delay-transient-statuses", false},
	"help":                    {"--help", false},
	"version":                 {versionFlag, false},
	"sharedDb":                {"", false}, // the default, unlike in DynamoDB Local
	"cors":                    {"--" + corsFlag, true},
	"optimizeDbBeforeStartup": {"", false},
	"disableTelemetry":        {"", false}, // there is none
}

// versionFlag stands for -version, which runs the version command instead of dev.
const versionFlag = "--version"

// javaName is the program's name in the development image.
const javaName = "java"

// jvmOptions are the Java launcher's options other than -D and -X, and whether each can take the
// next argument as its value. They are ignored before -jar.
var jvmOptions = map[string]bool{
	"-server": false, "-client": false, "-d64": false, "-showversion": false, "--show-version": false,
	"-verbose": false, "-noverify": false, "-javaagent": false, "-agentlib": false, "-agentpath": false,
	"-ea": false, "-enableassertions": false, "-esa": false, "-enablesystemassertions": false,
	"-da": false, "-disableassertions": false, "-dsa": false, "-disablesystemassertions": false,
	"--enable-preview": false, "--illegal-access": false, "--illegal-native-access": false,
	"--sun-misc-unsafe-memory-access": false, "--finalization": false,

	"-cp": true, "-classpath": true, "--class-path": true, "--module-path": true, "--enable-native-access": true,
	"--add-modules": true, "--add-opens": true, "--add-exports": true, "--add-reads": true,
}

// asTyped returns the arguments of a command line, with DynamoDB Local's options after dev
// translated into flags. Under the name java, the default command is dev.
func asTyped(typed []string) ([]string, error) {
	args := typed[1:]
	if filepath.Base(typed[0]) == javaName {
		if len(args) > 0 && args[0] == healthName { // the image's health check
			return slices.Insert(slices.Clone(args), 1, "--endpoint=http://127.0.0.1:"+runningDevPort(os.DirFS("/proc"))), nil
		}
		if len(args) > 0 && (args[0] == devName || args[0] == javaName) {
			args = args[1:]
		}
		args = append([]string{devName}, args...)
	}
	if len(args) < 2 || args[0] != devName {
		return args, nil
	}
	flags, err := translateLocalOptions(withoutJVMOptions(args[1:]))
	if err != nil {
		return nil, err
	}
	if slices.Contains(flags, versionFlag) {
		return []string{"version"}, nil
	}
	return append([]string{devName}, flags...), nil
}

// withoutJVMOptions removes the jvmOptions that precede -jar.
func withoutJVMOptions(args []string) []string {
	jar := slices.Index(args, "-jar")
	if jar < 0 {
		return args
	}
	var kept []string
	for i := 0; i < jar; i++ {
		name, hasValue := args[i], false
		if end := strings.IndexAny(name, "=:"); end >= 0 {
			name, hasValue = name[:end], true
		}
		if takesValue, known := jvmOptions[name]; !known {
			kept = append(kept, args[i])
		} else if takesValue && !hasValue {
			i++
		}
	}
	return append(kept, args[jar:]...)
}

// translateLocalOptions replaces DynamoDB Local's options, which have one dash or two, by flags of
// dev. It adds --local if there are any.
func translateLocalOptions(args []string) (flags []string, err error) {
	local := false
	for len(args) > 0 {
		word := args[0]
		args = args[1:]
		name, value, given := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(word, "-"), "-"), "=")
		option, known := localOptions[name]
		if end := nextFlag(args); name == corsFlag && !given && isExpandedStar(args[:end]) {
			args = append([]string{"*"}, args[end:]...)
		}
		// --port, --cors and --help are dev's own, so they do not imply --local.
		devFlag := word == "-h" || strings.HasPrefix(word, "--") && (!known || option.flag == "--"+name)
		switch {
		case devFlag || !strings.HasPrefix(word, "-"):
			flags = append(flags, word)
			continue
		case word == "-jar" && len(args) > 0:
			args = args[1:]
		case strings.HasPrefix(word, "-D"), strings.HasPrefix(word, "-X"): // for Java
		case !known:
			return nil, fmt.Errorf("%s is neither a flag of roundtable dev nor an option of DynamoDB Local; see roundtable dev --help", word)
		case option.takesValue && !given && len(args) == 0:
			return nil, fmt.Errorf("%s needs a value", word)
		default:
			if option.takesValue && !given {
				value, args = args[0], args[1:]
			}
			if option.flag != "" && option.takesValue {
				flags = append(flags, option.flag+"="+value)
			} else if option.flag != "" {
				flags = append(flags, option.flag)
			}
		}
		local = true
	}
	if local {
		flags = append(flags, "--local")
	}
	return flags, nil
}

// isExpandedStar reports whether the words are what a shell makes of an unquoted *: the names of files.
func isExpandedStar(words []string) bool {
	if len(words) == 1 { // a host may be named like one of the folders
		all, _ := filepath.Glob("[^.]*") // the pattern is valid
		return slices.Equal(words, all)
	}
	return len(words) > 0 && !slices.ContainsFunc(words, func(name string) bool {
		_, err := os.Lstat(name)
		return err != nil
	})
}

// nextFlag returns the index of the next argument that starts with a dash.
func nextFlag(args []string) int {
	if i := slices.IndexFunc(args, func(s string) bool { return strings.HasPrefix(s, "-") }); i >= 0 {
		return i
	}
	return len(args)
}

// printLocalBanner prints DynamoDB Local's startup message, because programs that launch it wait for one of its lines.
func (s *devSettings) printLocalBanner(port int, dir string) {
	fmt.Printf(`This stands in the place of "Initializing DynamoDB Local with the following configuration:"
Port:	%d
InMemory:	%t
DbPath:	%s
SharedDb:	%t
shouldDelayTransientStatuses:	%t
CorsParams:	%s

`, port, s.inMemory, cmp.Or(dir, "null"), !s.isolate, s.delay, cmp.Or(strings.Join(s.cors, ","), "localhost"))
}

// refuseLocalData rejects a directory that holds DynamoDB Local's tables. The user would expect to find those
// tables, but dev cannot read them.
func refuseLocalData(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil // the directory does not exist yet, or opening it will report the error
	}
	for _, e := range entries {
		if path := filepath.Join(dir, e.Name()); e.Name() == "shared-local-instance.db" || isLocalFile(path) {
			return fmt.Errorf("%s is a DynamoDB Local database, which roundtable cannot read or import: choose another directory and recreate the tables", path)
		}
	}
	return nil
}

// isLocalFile reports whether a file is DynamoDB Local's database for an access key and region: an SQLite file
// named KEY_REGION.db.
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
