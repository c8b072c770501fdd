package project

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/region/transfer/format"
)

const (
	cdkSuffix = ".template.json"
	largeFile = 16 << 20
)

// file is a file or an export that may have definitions or items.
type file struct {
	path string
	// table is what the argument has named.
	table string
	// near is the file that lists this one.
	near string
	// inFolder is set unless the user has named the file itself.
	inFolder bool
	export   bool
	// ignored is set for what a folder has but cannot be read: a broken link, or an unknown format.
	ignored bool
	// sections has the tables that inputs of batch-write-item name, and plain is set if the file has other values.
	sections []*node
	plain    bool
	// array is set if the file begins with one.
	array bool
	// first is the first value or element of a JSON file, and single is set if that is the whole file.
	first  *node
	single bool
	// suspect is set if the text seems to have a table.
	suspect bool
	// candidate is set for JSON that looks like a definition, but yields no table.
	candidate *candidate
}

// candidate holds the outcome of reading a definition until all tables are known, because an item can have any members.
type candidate struct {
	warnings []string
	err      error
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
	// dataFileName matches other files that may have items, as opposed to source code.
	dataFileName = regexp.MustCompile(`(?i)^[^.]*$|\.(txt|dat|data|seed|bak|json.*|xml|xlsx?|parquet|zip|gz|zst|bz2|xz)$`)
	// aboutTables matches a text that is meant for DynamoDB, even if it cannot be parsed.
	aboutTables = regexp.MustCompile(`AWS::DynamoDB::|AWS::Serverless::SimpleTable|KeySchema|"KeyAttributes"|"PutRequest"|\$\{file\(`)
	// otherTables matches the tables of Pulumi, Kubernetes operators, Ansible and other tools.
	otherTables = regexp.MustCompile(`(?i)AWS::DynamoDB::\w*Table|key_?schema|aws_dynamodb_table|dynamodb_table:|aws:dynamodb[:/]|apiVersion: *dynamodb\.`)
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

// projectOf returns the folder that a definition belongs to.
func projectOf(path string) string {
	const separator = string(filepath.Separator)
	if dir, _, found := strings.Cut(identity(path), separator+"cdk.out"+separator); found {
		return dir
	}
	return filepath.Dir(identity(path))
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
	if info, err := os.Stat(argument); err != nil {
		return nil, err
	} else if kind := sourceOf(argument); kind != nil && !info.IsDir() {
		return nil, fmt.Errorf("%s: such a file is not read: %s", argument, kind.advice)
	} else if !info.IsDir() {
		return []file{{path: argument}}, nil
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
		case strings.HasPrefix(name, "."), name == "node_modules", e.IsDir() && exists(path, "pyvenv.cfg"):
		case cdk && !strings.HasSuffix(name, cdkSuffix) && !strings.HasPrefix(name, "assembly-"):
		case e.IsDir():
			found, err := listFolder(path, true)
			if err != nil {
				return nil, err
			}
			files = append(files, found...)
		default:
			files = append(files, file{path: path, inFolder: true, ignored: !fileName.MatchString(name) || !exists(path) || sourceOf(name) != nil})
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
	if info, err := os.Stat(path); err != nil || info.Size() < largeFile {
		return true, err
	}
	f, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	head, err := io.ReadAll(io.LimitReader(f, headBytes))
	head = decodeHead(head)
	return aboutTables.Match(head) || bytes.Contains(head, []byte(`"terraform_version"`)), err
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
	if info, err := os.Stat(f.path); err == nil && len(text) == 0 && !f.inFolder && !info.Mode().IsRegular() {
		return false, fmt.Errorf("%s is empty: check the command that writes it", f.path)
	}
	extension := strings.ToLower(filepath.Ext(f.path))
	mustParse := func() bool {
		return (extension == ".yaml" || extension == ".yml") && !f.inFolder || aboutTables.Match(text)
	}
	var outline *node
	f.suspect = f.inFolder && otherTables.Match(text[:min(len(text), headBytes)])
	if !jsonStart.Match(text) && json.Valid(text) && extension == ".json" {
		f.first, f.single = &node{}, true // it has no object
	} else if jsonStart.Match(text) {
		if outline, err = f.findSections(text); err != nil && mustParse() {
			return false, err
		} else if err != nil || r.definition(f, outline, text) == nil {
			return false, nil
		}
	}
	tables, warnings := len(r.Tables), len(r.Warnings)
	root, err := parse(f.path, text)
	if err != nil && outline != nil && described(f.first) != nil { // a loop over tables has written it
		root, err = parseAll(f.path, text)
	}
	if read := r.definition(f, root, text); err != nil && !mustParse() || err == nil && read == nil {
		return false, nil
	} else if err == nil {
		r.steps, r.cost = 0, 0
		err = read()
	}
	if len(r.Tables) > tables {
		return true, err
	}
	if err == nil && !f.inFolder {
		r.Warnings = append(r.Warnings, f.path+" defines no table")
	}
	if outline == nil {
		return true, err
	}
	f.candidate, r.Warnings = &candidate{slices.Clone(r.Warnings[warnings:]), err}, r.Warnings[:warnings]
	return false, nil
}

func firstOf(root *node) *node { return append(slices.Clip(root.elements()), root)[0] }

// definition returns the function that reads a document's tables, or nil if it is no definition.
func (r *reader) definition(f *file, root *node, text []byte) func() error {
	switch {
	case otherCase(root, text) != nil:
		return func() error {
			t := &Table{Position: root.Position, Name: root.get("Table", "TableName").str(), Create: *otherCase(root, text)}
			r.Tables = append(r.Tables, t)
			return r.describedProtection(t, root)
		}
	case root.get("KeySchema") != nil, described(root) != nil: // whatever other members it has
	case root.get("service") != nil && (root.get("provider").is(mapKind) || root.get("provider").str() == "aws" || f.isServerless()),
		root.get("resources", "Resources").is(mapKind):
		r.outputs[output{"serverless", projectOf(f.path)}] = true
		return func() error { return r.readServerless(root) }
	case strings.HasSuffix(f.path, cdkSuffix) && root.get("Rules", "CheckBootstrapVersion") != nil, // a stack may be empty
		hasResources(root):
		if strings.HasSuffix(f.path, cdkSuffix) {
			r.outputs[output{"cdk", projectOf(f.path)}] = true
		}
		return func() error { return r.readTemplate(root) }
	case isTerraform(root):
		r.outputs[output{"terraform", projectOf(f.path)}] = true
		return func() error { return r.terraform(root) }
	case root.get("terraform_version") != nil && root.get("lineage") != nil && !f.inFolder:
		return func() error { return root.errorf("a state file is not read: %s", showJSON) }
	case isWorkbench(root):
		return func() error { return r.workbench(r.distinct(root)) }
	}
	if first := firstOf(root); first.get("KeySchema") == nil && first.get("AttributeDefinitions") == nil && described(first) == nil {
		return nil
	}
	return func() error { return r.apiTables(root) }
}

// hasResources also looks at the members that a later one replaces, so that reading the template warns of them.
func hasResources(root *node) bool {
	for i, key := range root.names() {
		if key.text == "Resources" && root.children[i].is(mapKind) {
			return true
		}
	}
	return false
}

// findSections finds the sections of a JSON text. It returns the first value with only the first element of each list,
// which is enough to recognize a definition, and keeps a large seed out of memory.
func (f *file) findSections(text []byte) (outline *node, _ error) {
	values := jsonValues{parser: newJSONParser(f.path, text)}
	values.parser.skim = true
	for {
		n, err := values.next()
		if err == io.EOF {
			return outline, nil
		} else if err != nil {
			return nil, err
		}
		f.first, f.single = cmp.Or(f.first, n), outline == nil && !values.inArray
		if outline == nil && values.inArray {
			outline, f.array = &node{Position: n.Position, kind: listKind, children: []*node{n}}, true
		} else if outline == nil {
			outline = n
		}
		sections := batchSections(n)
		f.plain = f.plain || sections == nil
		for _, s := range sections {
			if !slices.ContainsFunc(f.sections, func(name *node) bool { return name.text == s.name.text }) {
				f.sections = append(f.sections, s.name)
			}
		}
	}
}

// settle reports whether a candidate file is a seed: it belongs to a table, and has that table's partition key.
func (r *reader) settle(f file) (isSeed bool, _ error) {
	t, _ := r.tableOf(f)
	if f.candidate.err != nil && f.table == "" && !r.isNamedAfterTable(f) {
		t = nil // more likely a broken definition
	}
	if t != nil && f.beginsWithItemOf(t) {
		return true, nil
	}
	r.Warnings = append(r.Warnings, f.candidate.warnings...)
	if t != nil && f.inFolder && f.candidate.err == nil {
		r.Warnings = append(r.Warnings, fmt.Sprintf("skipped %s: it defines no table, and lacks the partition key of %s", f.path, t.Name))
	}
	return false, f.candidate.err
}

func (r *reader) isNamedAfterTable(f file) bool {
	m := fileName.FindStringSubmatch(filepath.Base(f.path))
	return m != nil && len(r.matches(m[1])) > 0
}

// warnOfIgnored is silent about the many files of an application that have nothing to do with its tables.
func (r *reader) warnOfIgnored(path string) {
	name := filepath.Base(path)
	if r.warnOfSource(path) {
		return
	} else if fileName.MatchString(name) {
		r.Warnings = append(r.Warnings, fmt.Sprintf("skipped %s: it is a broken link", path))
		return
	}
	if !dataFileName.MatchString(name) {
		return
	}
	for stem := ""; stem != name; name = strings.TrimSuffix(name, filepath.Ext(name)) {
		if stem = name; r.find(stem) != nil {
			r.Warnings = append(r.Warnings, fmt.Sprintf("skipped %s: its extension is unknown; if it has items, load it as TABLE=PATH", path))
			return
		}
	}
}

// assign finds the tables of a file that is no definition.
func (r *reader) assign(f file) error {
	isDefined := func(name *node) bool { return len(r.matches(name.text)) > 0 }
	// An array of batches for other tables is more likely a recording than a seed with a mistyped name.
	if own, _ := r.tableOf(f); own == nil && f.inFolder && f.sections != nil && (f.array || !isBatchWrite(f.first)) && !slices.ContainsFunc(f.sections, isDefined) {
		r.Warnings = append(r.Warnings, fmt.Sprintf("skipped %s: the table %s is not defined", f.path, f.sections[0].text))
		return nil
	}
	for _, name := range f.sections {
		t := r.findNear(name.text, f.path)
		if t == nil {
			return name.errorf("%s", r.notFound(name.text))
		}
		r.Seeds = append(r.Seeds, Seed{Table: t.Name, Path: f.path, Section: name.text})
	}
	if f.sections != nil && !f.plain {
		return nil
	}
	t, problem := r.tableOf(f)
	if t == nil && len(f.sections) == 1 {
		t = r.findNear(f.sections[0].text, f.path)
	} else if t == nil && f.sections != nil {
		return fmt.Errorf("%s: it has batches for several tables, and items that name none: move those to a file named after their table", f.path)
	}
	switch {
	case t != nil && f.isUnrelatedTo(t, r.isNamedAfterTable(f)):
		r.Warnings = append(r.Warnings, fmt.Sprintf("skipped %s: it defines no table, and lacks the partition key of %s", f.path, t.Name))
	case t != nil:
		r.Seeds = append(r.Seeds, Seed{Table: t.Name, Path: f.path, Rest: f.sections != nil, Inferred: f.table == ""})
	case f.suspect:
		r.Warnings = append(r.Warnings, fmt.Sprintf("skipped %s: it seems to have a table, but not in a form that is read", f.path))
	case f.inFolder && r.isSettings(f):
	case f.inFolder:
		r.Warnings = append(r.Warnings, fmt.Sprintf("skipped %s: %s", f.path, problem))
	default:
		return fmt.Errorf("%s: %s", f.path, problem)
	}
	return nil
}

// hasKeyOf reports whether a JSON file begins with an item of a table, or with something that contains items.
func (f file) hasKeyOf(t *Table) bool {
	return cmp.Or(f.first.get("Items"), f.first.get("Item"), f.first.get("PutRequest"), f.first.get("Responses")) != nil || f.beginsWithItemOf(t)
}

func (f file) beginsWithItemOf(t *Table) bool {
	return slices.ContainsFunc(t.Create.KeySchema, func(k types.KeySchemaElement) bool {
		return k.KeyType == types.KeyTypeHash && f.first.get(aws.ToString(k.AttributeName)) != nil
	})
}

// isUnrelatedTo reports whether a JSON file in a folder only happens to have the name of a seed. A list that is
// named after the table is meant as its seed, even with a wrong key.
func (f file) isUnrelatedTo(t *Table, named bool) bool {
	meant := named || strings.HasPrefix(strings.ToLower(filepath.Base(f.path)), "seed")
	return f.inFolder && f.first != nil && f.sections == nil && !f.hasKeyOf(t) && (f.single || !meant)
}

// isSettings reports whether a file without a table is one like package.json or compose.yaml, which needs no warning.
func (r *reader) isSettings(f file) bool {
	m := fileName.FindStringSubmatch(filepath.Base(f.path))
	if m == nil || len(r.matches(m[1])) > 0 {
		return false
	}
	holdsItems := slices.ContainsFunc(f.first.names(), func(key *node) bool {
		list := f.first.get(key.text)
		return list.is(listKind) && firstOf(list).is(mapKind) && key.text != "Records" // as in an event for Lambda
	})
	return slices.Contains([]string{"yaml", "yml"}, strings.ToLower(m[2])) || strings.HasPrefix(m[1], "tsconfig") || // which has comments
		f.single && !holdsItems && !slices.ContainsFunc(r.Tables, f.hasKeyOf)
}

func (r *reader) tableOf(f file) (_ *Table, problem string) {
	if f.table != "" {
		return r.findNear(f.table, f.near), r.notFound(f.table)
	}
	name := filepath.Base(f.path)
	if m := fileName.FindStringSubmatch(name); m != nil {
		if name = m[1]; slices.Contains([]string{"yaml", "yml", "template"}, strings.ToLower(m[2])) {
			return nil, "it is no template, and items cannot be YAML"
		}
	}
	if len(r.matches(name)) > 0 {
		return r.findNear(name, f.path), r.notFound(name)
	}
	// In a folder, a file such as users.json must not end up in the only table just because its key fits.
	if len(r.Tables) == 1 && (!f.inFolder || slices.Contains([]string{"seed", "seeds", "items", "data"}, strings.ToLower(name))) {
		return r.Tables[0], ""
	}
	return nil, "it defines no table and is not named after one; if it has items, load it as TABLE=PATH, with the table's definition"
}
