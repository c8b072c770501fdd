package project

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/pipeline/format"
)

const cdkSuffix = ".template.json"

// file is a file or an export that may have definitions or items.
type file struct {
	path string
	// table is what the argument has named.
	table string
	// inFolder is set unless the user has named the file itself.
	inFolder bool
	export   bool
	// sections is set for the input of batch-write-item.
	sections []section
}

func (f file) isServerless() bool { return strings.HasPrefix(filepath.Base(f.path), "serverless.") }

// rank puts first the files that claim others: a seed with a named table may also be in a folder, and what
// serverless.yml includes makes no sense on its own.
func (f file) rank() int {
	if f.table != "" || f.isServerless() {
		return 0
	}
	return 1
}

var (
	// fileName splits a name into what may be a table's, and the extensions of the formats.
	fileName  = regexp.MustCompile(`(?i)^(.+)\.(json|jsonl|ndjson|ion|csv|tsv|yaml|yml|template)(\.gz|\.zst)?$`)
	onlyItems = regexp.MustCompile(`(?i)\.(ion|csv|tsv)(\.gz|\.zst)?$`)
	// aboutTables matches a text that is meant for DynamoDB, even if it cannot be parsed.
	aboutTables = regexp.MustCompile(`AWS::DynamoDB::|AWS::Serverless::SimpleTable|KeySchema|"KeyAttributes"|"PutRequest"|\$\{file\(`)
)

func identity(path string) string {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		path = resolved
	}
	if absolute, err := filepath.Abs(path); err == nil {
		return absolute
	}
	return path
}

func exists(path ...string) bool {
	_, err := os.Stat(filepath.Join(path...))
	return err == nil
}

func list(argument string) ([]file, error) {
	if table, path, ok := strings.Cut(argument, "="); ok && table != "" && !strings.ContainsAny(table, `/\`) && !exists(argument) {
		_, err := os.Stat(path)
		return []file{{path: path, table: table}}, err
	}
	if info, err := os.Stat(argument); err != nil || !info.IsDir() {
		return []file{{path: argument}}, err
	}
	return listFolder(argument, false)
}

// listFolder does not follow links to folders. Of CDK's output it takes only templates, because the rest is
// the application's code.
func listFolder(dir string, inFolder bool) (files []file, _ error) {
	if exists(dir, format.SummaryName) {
		return []file{{path: dir, inFolder: inFolder, export: true}}, nil
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	cdk := slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() == "cdk.out" && !e.IsDir() }) // the file with its version
	for _, e := range entries {
		switch name, path := e.Name(), filepath.Join(dir, e.Name()); {
		case strings.HasPrefix(name, "."), name == "node_modules":
		case cdk && !strings.HasSuffix(name, cdkSuffix) && !strings.HasPrefix(name, "assembly-"):
		case e.IsDir():
			found, err := listFolder(path, true)
			if err != nil {
				return nil, err
			}
			files = append(files, found...)
		case fileName.MatchString(name):
			files = append(files, file{path: path, inFolder: true})
		}
	}
	return files, nil
}

func readText(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := decodeAll(f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}

// mayDefine avoids reading a large seed into memory, only to find that it is no definition.
func mayDefine(path string) (bool, error) {
	const large = 16 << 20
	if info, err := os.Stat(path); err != nil || info.Size() < large {
		return true, err
	}
	f, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	head, err := io.ReadAll(io.LimitReader(f, headBytes))
	return aboutTables.Match(decodeHead(head)), err
}

// readFile reports false if the file is no definition.
func (r *reader) readFile(f *file) (defined bool, _ error) {
	if f.export || onlyItems.MatchString(f.path) {
		return false, nil
	}
	if may, err := mayDefine(f.path); err != nil || !may {
		return false, err
	}
	text, err := readText(f.path)
	if err != nil {
		return false, err
	}
	root, err := parse(f.path, text)
	if err != nil {
		extension := strings.ToLower(filepath.Ext(f.path))
		isYAML := extension == ".yaml" || extension == ".yml"
		if root != nil && root.get("KeySchema") == nil && root.get("Resources") == nil && !isWorkbench(root) {
			f.sections = batchLines(f.path, text)
		} else if aboutTables.Match(text) || isYAML && !f.inFolder {
			return false, err
		}
		return false, nil
	}
	r.steps = 0
	before := len(r.Tables)
	switch first := append(slices.Clip(root.elements()), root)[0]; {
	case root.get("service") != nil && (root.get("provider").is(mapKind) || f.isServerless()) || root.get("resources", "Resources").is(mapKind):
		err = (&serverless{r, root, map[string]*node{}}).read()
	case strings.HasSuffix(f.path, cdkSuffix) && root.get("Rules", "CheckBootstrapVersion") != nil, // a stack may be empty
		root.get("Resources").is(mapKind) && root.get("KeySchema") == nil:
		err = (&template{r, root, "local"}).read()
	case isWorkbench(root):
		err = r.workbench(root)
	case isDescription(root, text):
		err = r.description(root, text)
	case first.get("KeySchema") != nil, first.get("AttributeDefinitions") != nil:
		err = r.createTable(root)
	default:
		f.sections = batchSections(root)
		return false, nil
	}
	if err == nil && len(r.Tables) == before && !f.inFolder {
		r.Warnings = append(r.Warnings, f.path+" defines no table")
	}
	return true, err
}

// batchLines returns the sections of a file with several inputs of batch-write-item.
func batchLines(path string, text []byte) (sections []section) {
	for p := newJSONParser(path, text); len(p.rest()) > 0; {
		n, err := p.value(0)
		if err != nil || !isBatch(n) { // reading the items reports it
			break
		}
		sections = append(sections, batchSections(n)...)
	}
	return sections
}

// assign finds the table of a file that is no definition.
func (r *reader) assign(f file) error {
	for _, s := range f.sections {
		t := r.find(s.name.text)
		if t == nil {
			return s.name.errorf("the table %s is not defined: the files define %s", s.name.text, r.tableNames())
		}
		if seed := (Seed{t.Name, f.path, s.name.text}); !slices.Contains(r.Seeds, seed) {
			r.Seeds = append(r.Seeds, seed)
		}
	}
	if f.sections != nil {
		return nil
	}
	t, problem := r.tableOf(f)
	switch {
	case t != nil:
		r.Seeds = append(r.Seeds, Seed{Table: t.Name, Path: f.path})
	case f.inFolder:
		r.Warnings = append(r.Warnings, fmt.Sprintf("skipped %s: %s", f.path, problem))
	default:
		return fmt.Errorf("%s: %s", f.path, problem)
	}
	return nil
}

func (r *reader) tableOf(f file) (_ *Table, problem string) {
	if f.table != "" {
		return r.find(f.table), fmt.Sprintf("the table %s is not defined: the files define %s", f.table, r.tableNames())
	}
	name := filepath.Base(f.path)
	if m := fileName.FindStringSubmatch(name); m != nil {
		if name = m[1]; slices.Contains([]string{"yaml", "yml", "template"}, strings.ToLower(m[2])) {
			return nil, "it is no template, and items cannot be YAML"
		}
	}
	if t := r.find(name); t != nil {
		return t, ""
	}
	// In a folder, a file such as users.json must not end up in the only table just because its key fits.
	if len(r.Tables) == 1 && (!f.inFolder || slices.Contains([]string{"seed", "seeds", "items", "data"}, strings.ToLower(name))) {
		return r.Tables[0], ""
	}
	return nil, "it defines no table and is not named after one; if it has items, load it as TABLE=PATH, with the table's definition"
}
