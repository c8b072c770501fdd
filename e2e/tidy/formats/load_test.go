package formats

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"

	"github.com/roundtabledb/roundtable/e2e/must"
)

const (
	module = "github.com/roundtabledb/roundtable/"
	root   = "../../.."
)

// program is type-checked source code. Other modules' packages come from export data.
type program struct {
	fset     *token.FileSet
	files    []*ast.File
	info     *types.Info
	checked  map[string]*types.Package
	external types.Importer
}

func newProgram(exports map[string]string) *program {
	fset := token.NewFileSet()
	return &program{
		fset:    fset,
		checked: map[string]*types.Package{},
		info: &types.Info{
			Types:     map[ast.Expr]types.TypeAndValue{},
			Defs:      map[*ast.Ident]types.Object{},
			Uses:      map[*ast.Ident]types.Object{},
			Implicits: map[ast.Node]types.Object{},
			Instances: map[*ast.Ident]types.Instance{},
		},
		external: importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) }),
	}
}

// binary loads the packages of this module that cmd/roundtable contains. It does not compile them.
var binary = sync.OnceValue(func() *program {
	debug.SetGCPercent(400)
	var own []listed
	var others []string
	for _, pkg := range goList("-deps", "./cmd/roundtable") {
		if strings.HasPrefix(pkg.ImportPath, module) {
			own = append(own, pkg)
		} else {
			others = append(others, pkg.ImportPath)
		}
	}
	p := newProgram(exportData(others...))
	for _, pkg := range own { // dependencies come first
		dir := strings.TrimPrefix(pkg.ImportPath, module)
		must.Get(os.ReadDir(filepath.Join(root, dir))) // a new file invalidates the cached test result
		var files []*ast.File
		for _, name := range pkg.GoFiles {
			files = append(files, p.parse(dir+"/"+name, must.Get(os.ReadFile(filepath.Join(root, dir, name)))))
		}
		p.check(pkg.ImportPath, files...)
	}
	return p
})

type listed struct {
	ImportPath, Export string
	GoFiles            []string
}

func goList(args ...string) (list []listed) {
	cmd := exec.Command("go", append([]string{"list", "-json=ImportPath,Export,GoFiles"}, args...)...)
	cmd.Dir, cmd.Stderr = root, os.Stderr
	for d := json.NewDecoder(bytes.NewReader(must.Get(cmd.Output()))); d.More(); {
		var pkg listed
		err := d.Decode(&pkg)
		list = append(list, must.Get(pkg, err))
	}
	return list
}

// exportData maps import paths to the files with their export data.
func exportData(paths ...string) map[string]string {
	exports := map[string]string{}
	for _, pkg := range goList(append([]string{"-export"}, paths...)...) {
		exports[pkg.ImportPath] = pkg.Export
	}
	return exports
}

func (p *program) parse(name string, text []byte) *ast.File {
	return must.Get(parser.ParseFile(p.fset, name, text, parser.SkipObjectResolution))
}

func (p *program) check(path string, files ...*ast.File) {
	p.checked[path] = must.Get((&types.Config{Importer: p}).Check(path, p.fset, files, p.info))
	if !strings.HasPrefix(path, module+"proto") { // protobuf has its own rules
		p.files = append(p.files, files...)
	}
}

func (p *program) Import(path string) (*types.Package, error) {
	if pkg := p.checked[path]; pkg != nil {
		return pkg, nil
	}
	return p.external.Import(path)
}

// owns reports whether the program's source declares the object.
func (p *program) owns(o types.Object) bool {
	return o.Pkg() != nil && p.checked[o.Pkg().Path()] != nil
}

func (p *program) position(pos token.Pos) string {
	at := p.fset.Position(pos)
	return fmt.Sprintf("%s:%d", at.Filename, at.Line)
}
