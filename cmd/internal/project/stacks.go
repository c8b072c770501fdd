package project

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// stackMark stands for the stack's name in origin.qualified.
const stackMark = "\x00"

// origin is the stack of a table in a template.
type origin struct {
	// source tells stacks apart, and label names one for people.
	source, label string
	// qualified is the name that the table takes if another stack has its plain one. It is empty if the files decide the name.
	qualified string
}

// readTemplate reads a stack whose name the files do not have.
func (r *reader) readTemplate(root *node) error {
	name := filepath.Base(root.File)
	label, _, _ := strings.Cut(name, ".")
	if !strings.HasSuffix(name, cdkSuffix) && slices.Contains([]string{"template", "cloudformation", "stack", "sam"}, strings.ToLower(label)) {
		label = filepath.Base(filepath.Dir(identity(root.File)))
	}
	c := &template{reader: r, root: root, awsRegion: root.Position.text(r.region()), label: label, source: identity(root.File)}
	if i := slices.IndexFunc(r.stacks, c.isCopyOf); i >= 0 {
		c.label, c.source = r.stacks[i].label, r.stacks[i].source
		if other := r.stacks[i].root.File; !builtTemplate.MatchString(name + " " + filepath.Base(other)) {
			r.warnf(root.Position, "this is taken for the same stack as %s, because it has the same resources", other)
		}
	} else {
		r.stacks = append(r.stacks, c)
	}
	return c.read()
}

// soleTemplate matches the usual names of a project's only template, and of what `sam package` makes of it.
var soleTemplate = regexp.MustCompile(`(?i)^template\.|packaged|output([-_.]?template)?\.`)

// builtTemplate matches the names that only a tool gives to its copy of a template.
var builtTemplate = regexp.MustCompile(`(?i)packaged|\.template\.json`)

// isCopyOf recognizes two forms of one stack, such as template.yaml and packaged.yaml, by their resources.
func (c *template) isCopyOf(other *template) bool {
	if strings.HasSuffix(c.root.File, cdkSuffix) && strings.HasSuffix(other.root.File, cdkSuffix) {
		return false // CDK writes one file for each stack, whatever its name
	}
	a, b := c.root.get("Resources"), other.root.get("Resources")
	return (soleTemplate.MatchString(filepath.Base(c.root.File)) || soleTemplate.MatchString(filepath.Base(other.root.File))) &&
		len(a.names()) == len(b.names()) && !slices.ContainsFunc(a.names(), func(id *node) bool { return b.get(id.text) == nil }) &&
		projectOf(c.root.File) == projectOf(other.root.File)
}

// originOf takes the table's properties before they are resolved.
func (c *template) originOf(id, properties *node) origin {
	o := origin{source: cmp.Or(c.source, c.label), label: c.label}
	marked := *c
	marked.stack = cmp.Or(c.stack, id.Position.text(stackMark))
	if name := marked.resolve(properties).get("TableName"); name.str() == "" {
		o.qualified = stackMark + "-" + id.text
	} else if strings.Contains(name.str(), stackMark) {
		o.qualified = name.text
	}
	return o
}

var notInName = regexp.MustCompile(`[^\w.-]+`)

// separateStacks renames the tables that have one name only because no deployment has given them their own.
func (r *reader) separateStacks() {
	plain := map[*Table]string{}
	for _, t := range r.Tables {
		plain[t] = t.Name
	}
	for _, t := range r.Tables {
		rivals := slices.DeleteFunc(slices.Clone(r.Tables), func(u *Table) bool { return plain[u] != plain[t] || u.origin.source == t.origin.source })
		if t.origin.qualified == "" || len(rivals) == 0 {
			continue
		}
		// Stacks with the same label get as many of their folders' names as tell them apart.
		label := func(u *Table, folders int) string {
			parts := strings.Split(filepath.ToSlash(u.origin.source), "/")
			if folders == 0 {
				return u.origin.label
			}
			return strings.Join(parts[max(0, len(parts)-1-folders):], "-")
		}
		folders := 0
		for folders < maxDepth && slices.ContainsFunc(rivals, func(u *Table) bool { return label(u, folders) == label(t, folders) }) {
			folders++
		}
		t.Name = strings.ReplaceAll(t.origin.qualified, stackMark, notInName.ReplaceAllString(label(t, folders), "-"))
		r.warnf(t.Position, "%s is named %s, because %s also has a table %s", t.LogicalID, t.Name, rivals[0].File, plain[t])
	}
}

var nestedType = regexp.MustCompile(`AWS::CloudFormation::Stack\b|AWS::Serverless::Application`)

// nestedPath returns the template of a nested stack, or "" unless that is a local file.
func nestedPath(dir string, properties *node) string {
	path := cmp.Or(properties.get("TemplateURL"), properties.get("Location")).str()
	if path != "" && !filepath.IsAbs(path) {
		path = filepath.Join(dir, path)
	}
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	return path
}

// claimNested keeps the templates that a file nests from being read on their own, without their parameters.
// Reading the file reports its errors.
func (r *reader) claimNested(f file) {
	if info, err := os.Stat(f.path); err != nil || !info.Mode().IsRegular() || info.Size() >= largeFile || f.ignored || f.table != "" {
		return
	}
	if text, _ := readText(f.path); nestedType.Match(text) {
		root, _ := parse(f.path, text)
		resources := root.get("Resources")
		for i := range resources.names() {
			resource := resources.children[i]
			if path := nestedPath(filepath.Dir(f.path), resource.get("Properties")); path != "" && nestedType.MatchString(resource.get("Type").str()) {
				r.seen[identity(path)] = true
			}
		}
	}
}

// nested reads a nested stack with the parameters that it is passed.
func (c *template) nested(id, resource *node) error {
	properties := resource.get("Properties")
	path := nestedPath(filepath.Dir(c.root.File), c.resolve(properties.without("Parameters")))
	if path == "" {
		if !strings.HasSuffix(id.File, cdkSuffix) { // CDK writes the nested templates beside this one
			c.warnf(id.Position, "the nested stack %s is skipped: load its template too, if it has tables", id.text)
		}
		return nil
	}
	c.seen[identity(path)] = true
	if enabled, err := c.enabled(id, resource); err != nil {
		c.warnf(id.Position, "the nested stack %s is skipped: %v", id.text, err)
		return nil
	} else if !enabled {
		return nil
	}
	text, err := readText(path)
	if err != nil {
		return err
	}
	defer c.leave()
	if c.cost += len(text); !c.enter() {
		return id.errorf("the stack %s nests itself, or too many others", id.text)
	}
	child := &template{
		reader: c.reader, awsRegion: c.awsRegion, passed: c.resolve(properties.get("Parameters")),
		label: c.label + "-" + id.text, source: cmp.Or(c.source, c.label) + "/" + id.text,
	}
	if c.stack != nil {
		child.stack = join(id.Position, "-", &node{kind: listKind, children: []*node{c.stack, id}})
	}
	if child.root, err = parse(path, text); err != nil && (aboutTables.Match(text) || nestedType.Match(text)) {
		return err
	} else if err != nil {
		return nil // it has no tables
	}
	return child.read()
}

// warnOfSAMConfig is called when a default is used in place of what `sam deploy` may pass.
func (c *template) warnOfSAMConfig(at Position, parameter, setting string) {
	for _, name := range []string{"samconfig.toml", "samconfig.yaml", "samconfig.yml"} {
		path := filepath.Join(filepath.Dir(at.File), name)
		text, known := c.samConfigs[path]
		if !known {
			text, _ = readText(path) // few projects have one
			c.samConfigs[path] = text
		}
		if len(text) > 0 && regexp.MustCompile(`\b`+regexp.QuoteMeta(strings.ToValidUTF8(setting, ""))+`\s*[=:,]`).Match(text) {
			c.warnf(Position{path, 1}, "%s is not applied: pass --parameter %s=VALUE", setting, parameter)
		}
	}
}
