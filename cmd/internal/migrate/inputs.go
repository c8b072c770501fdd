package migrate

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cmd/internal/project"
	"github.com/roundtabledb/roundtable/region/transfer/format"
)

// input is a file to import, with its manifest entry if it belongs to an export.
type input struct {
	path     string
	manifest *format.DataFile
	// seed is set for the input of a Load.
	seed project.Seed
}

// findInputs expands a path: a file, a folder of files, or a folder that contains one export.
func findInputs(root string, console Console) ([]input, error) {
	if root == stdio {
		return []input{{path: root}}, nil
	}
	switch info, err := os.Stat(root); {
	case err != nil:
		return nil, err
	case format.IsManifest(info.Name()):
		return exportInputs(filepath.Dir(root))
	case !info.IsDir():
		return []input{{path: root}}, nil
	}
	var files []input
	exports := map[string]bool{}
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		switch hidden := name != "." && strings.HasPrefix(path.Base(name), "."); {
		case err != nil:
			return fmt.Errorf("%s: %w", root, err)
		case hidden:
			console.printf("warning: skipped %s, which is hidden", filepath.Join(root, name))
			if d.IsDir() {
				return fs.SkipDir
			}
		case format.IsManifest(name):
			exports[filepath.Join(root, path.Dir(name))] = true
		case !d.IsDir():
			files = append(files, input{path: filepath.Join(root, name)})
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for dir := range exports {
		if len(exports) > 1 {
			return nil, fmt.Errorf("%s contains %d exports: name one, such as %s", root, len(exports), dir)
		}
		outside := func(in input) bool {
			return !strings.HasPrefix(in.path, filepath.Join(dir, "data")+string(filepath.Separator))
		}
		if i := slices.IndexFunc(files, outside); i >= 0 {
			console.printf("warning: reading only the export in %s, not other files such as %s", dir, files[i].path)
		}
		return exportInputs(dir)
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("%s contains no files", root)
	}
	return files, nil
}

func readManifest[T any](dir, name string, parse func([]byte) (T, error)) (manifest T, err error) {
	text, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		return manifest, fmt.Errorf("the export is incomplete: %w", err)
	}
	return parse(text)
}

func exportInputs(dir string) ([]input, error) {
	summary, err := readManifest(dir, format.SummaryName, format.ParseSummary)
	if err != nil {
		return nil, err
	}
	if summary.ExportType == format.IncrementalExport {
		return nil, fmt.Errorf("%s is an incremental export: only a full export can be imported", dir)
	}
	files, err := readManifest(dir, format.FilesName, format.ParseFiles)
	if err != nil {
		return nil, err
	}
	var inputs []input
	var count int64
	for _, f := range files {
		name := filepath.Join(dir, "data", filepath.Base(f.DataFileS3Key))
		if _, err := os.Stat(name); err != nil {
			return nil, fmt.Errorf("the export is incomplete: %w", err)
		}
		inputs, count = append(inputs, input{path: name, manifest: &f}), count+f.ItemCount
	}
	if count != summary.ItemCount {
		return nil, fmt.Errorf("the export is incomplete: %s lists %d of its %s", format.FilesName, count, countItems(summary.ItemCount))
	}
	return inputs, nil
}
