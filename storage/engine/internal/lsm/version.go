package lsm

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"reflect"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/ristretto/v2/z"
)

// dependency is a module of which this package relies on more than the documented behavior.
type dependency struct {
	name, module, testedVersion string
	// function is any function of the module, and dir is the directory of its package within that.
	function any
	dir      string
}

// The compiler cannot check private.go, the file formats, or how Ristretto maps and closes Badger's files.
// Compare them with the module's source before changing a testedVersion.
var dependencies = []dependency{
	{name: "Badger", module: "github.com/dgraph-io/badger/v4", testedVersion: "v4.9.6", function: badger.Open},
	{name: "Ristretto", module: "github.com/dgraph-io/ristretto/v2", testedVersion: "v2.2.0", function: z.OpenMmapFileUsing, dir: "/z"},
}

// CheckVersion fails unless the program was built with the tested versions of Badger and Ristretto.
var CheckVersion = sync.OnceValue(func() error {
	var modules []*debug.Module
	if info, ok := debug.ReadBuildInfo(); ok {
		modules = info.Deps
	}
	return checkVersions(modules)
})

func checkVersions(modules []*debug.Module) (err error) {
	for _, d := range dependencies {
		f := runtime.FuncForPC(reflect.ValueOf(d.function).Pointer())
		source, _ := f.FileLine(f.Entry())
		err = errors.Join(err, d.check(modules, source))
	}
	return err
}

// check is given the path of the source file of d.function.
func (d dependency) check(modules []*debug.Module, source string) error {
	root := strings.TrimSuffix(path.Dir(source), d.dir)
	version := d.linkedVersion(modules, root)
	if version == d.testedVersion {
		return nil
	}
	return fmt.Errorf("a store on disk requires %s %s, but this program was built with %s: use an in-memory store, or add `replace %s => %[4]s %[2]s` to go.mod",
		d.name, d.testedVersion, cmp.Or(version, "an unknown version in "+root), d.module)
}

// linkedVersion returns "" if the version is unknown. A test binary may not list its modules, so the
// fallback is the directory of the module's source.
func (d dependency) linkedVersion(modules []*debug.Module, dir string) string {
	for _, m := range modules {
		if m.Path == d.module {
			m = cmp.Or(m.Replace, m)
			return strings.TrimPrefix(m.Path+" "+m.Version, d.module+" ")
		}
	}
	if _, version, ok := strings.Cut(dir, d.module+"@"); ok {
		return version
	}
	if vendor, ok := strings.CutSuffix(dir, d.module); ok {
		listing, _ := os.ReadFile(vendor + "modules.txt") // without it, the version is unknown
		for line := range strings.Lines(string(listing)) {
			if strings.HasPrefix(line, "# "+d.module+" ") {
				parts := strings.Split(strings.TrimSpace(line), d.module+" ")
				return parts[len(parts)-1]
			}
		}
	}
	return ""
}
