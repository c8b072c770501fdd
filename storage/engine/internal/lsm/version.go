package lsm

import (
	"cmp"
	"fmt"
	"os"
	"path"
	"reflect"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"

	"github.com/dgraph-io/badger/v4"
)

const (
	badgerModule = "github.com/dgraph-io/badger/v4"
	// The compiler cannot check private.go or the file formats, so compare them with Badger's source
	// before changing testedVersion.
	testedVersion = "v4.9.6"
)

// CheckVersion fails unless the program was built with the tested version of Badger.
var CheckVersion = sync.OnceValue(func() error {
	var modules []*debug.Module
	if info, ok := debug.ReadBuildInfo(); ok {
		modules = info.Deps
	}
	open := runtime.FuncForPC(reflect.ValueOf(badger.Open).Pointer())
	source, _ := open.FileLine(open.Entry())
	return checkVersion(modules, source)
})

func checkVersion(modules []*debug.Module, source string) error {
	version := linkedVersion(modules, source)
	if version == testedVersion {
		return nil
	}
	return fmt.Errorf("a store on disk requires Badger %s, but this program was built with %s: use an in-memory store, or add `replace %s => %[3]s %[1]s` to go.mod",
		testedVersion, cmp.Or(version, "an unknown version in "+path.Dir(source)), badgerModule)
}

// linkedVersion returns "" if the version is unknown. A test binary may not list its modules, so the
// fallback is the path of one of Badger's source files.
func linkedVersion(modules []*debug.Module, source string) string {
	for _, m := range modules {
		if m.Path == badgerModule {
			m = cmp.Or(m.Replace, m)
			return strings.TrimPrefix(m.Path+" "+m.Version, badgerModule+" ")
		}
	}
	dir := path.Dir(source)
	if _, version, ok := strings.Cut(dir, badgerModule+"@"); ok {
		return version
	}
	if vendor, ok := strings.CutSuffix(dir, badgerModule); ok {
		listing, _ := os.ReadFile(vendor + "modules.txt") // without it, the version is unknown
		for line := range strings.Lines(string(listing)) {
			if strings.HasPrefix(line, "# "+badgerModule+" ") {
				parts := strings.Split(strings.TrimSpace(line), badgerModule+" ")
				return parts[len(parts)-1]
			}
		}
	}
	return ""
}
