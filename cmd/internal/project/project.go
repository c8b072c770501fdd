// Package project reads the table definitions and seed files that an application already has: CloudFormation and
// SAM templates, CDK's output, serverless.yml, Terraform's JSON, NoSQL Workbench models, and the AWS CLI's files.
//
// It resolves parameters and simple functions, but it is no CloudFormation engine. It only reads local files, and
// never runs or fetches anything. Whatever it leaves out of a table is named in a warning, and every error in a
// file's content has a position.
package project

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
)

// Options supply what a deployment to AWS would.
type Options struct {
	// Parameters override those of templates, pseudo parameters, and the variables of serverless.yml.
	Parameters map[string]string
	// Region is AWS::Region, by default us-east-1. Account is AWS::AccountId.
	Region, Account string
	// Policies fills in Table.Policies. Otherwise a template's resource policies cause warnings.
	Policies bool
}

// Project is the content of some files.
type Project struct {
	Tables   []*Table
	Seeds    []Seed
	Warnings []string
}

// Seed is a file or an export with items for a table.
type Seed struct {
	Table, Path string
	// Section is the table's name within the file, if the file names tables.
	Section string
	// Rest stands for the items outside the sections of such a file.
	Rest bool
	// Inferred says that the user has not named the table.
	Inferred bool
	// Buffers is that of Selection.
	Buffers bool
	// Text has the items, if they are not in a file of their own. Path then only describes them.
	Text []byte
}

type reader struct {
	Project
	o Options
	// used has the parameters that were asked for, and seen the files that were read.
	used, seen map[string]bool
	// outputs has the tools whose output was read.
	outputs    map[output]bool
	samConfigs map[string][]byte
	listed     []listedSeed
	// stacks has the templates that were read, without their copies.
	stacks []*template
	// depth and steps count the references that are being resolved, and those that have been.
	depth, steps int
	// cost estimates the bytes that resolving has scanned and allocated.
	cost int
}

func newReader(o Options) *reader {
	return &reader{o: o, used: map[string]bool{}, seen: map[string]bool{}, outputs: map[output]bool{}, samConfigs: map[string][]byte{}}
}

const endless = "the value refers to itself, or has too many references"

// enter reports whether another reference may be followed. The caller must leave in either case.
func (r *reader) enter() bool {
	r.depth, r.steps = r.depth+1, r.steps+1
	return r.depth <= maxDepth && r.steps <= maxSteps/10 && r.cost <= maxCost
}

// charge counts a value that is scanned, copied or built. Steps alone are no bound, because one can copy a large value.
func (r *reader) charge(n *node) *node {
	const nodeBytes = 128
	if n != nil {
		r.cost += len(n.text) + nodeBytes*len(n.children)
	}
	return n
}

// copy is node.mapped within the limit on the cost.
func (r *reader) copy(n *node, f func(*node) *node) *node {
	if !n.is(listKind) && !n.is(mapKind) {
		return n
	} else if r.charge(n); r.cost > maxCost {
		return n.invalid(endless)
	}
	return n.mapped(f)
}

func (r *reader) leave() { r.depth-- }

func (r *reader) warnf(at Position, format string, args ...any) {
	if warning := at.errorf(format, args...).Error(); !slices.Contains(r.Warnings, warning) {
		r.Warnings = append(r.Warnings, warning)
	}
}

func (r *reader) parameter(name string) (string, bool) {
	value, given := r.o.Parameters[name]
	r.used[name] = true
	return value, given
}

func (r *reader) region() string { return cmp.Or(r.o.Region, "us-east-1") }

// ParseParameters reads arguments of the form NAME=VALUE.
func ParseParameters(arguments []string) (map[string]string, error) {
	parameters := map[string]string{}
	for _, argument := range arguments {
		name, value, ok := strings.Cut(argument, "=")
		if !ok || name == "" {
			return nil, fmt.Errorf("invalid --parameter %q: use NAME=VALUE", argument)
		}
		parameters[name] = value
	}
	return parameters, nil
}

// Read reads the definitions in files and folders, and finds the table of each seed. An argument of the form
// TABLE=PATH names that table. Even after an error, the result has the warnings so far.
func Read(arguments []string, o Options) (Project, error) {
	r, seeds, err := readDefinitions(arguments, o)
	if err != nil {
		return r.Project, err
	}
	for _, t := range r.Tables {
		if t.Name == "" {
			return r.Project, t.errorf("the table has no TableName")
		}
	}
	if seeds, err = r.addListed(seeds); err != nil {
		return r.Project, err
	}
	for _, f := range seeds {
		if err := r.assign(f); err != nil {
			return r.Project, err
		}
	}
	for _, s := range r.Seeds {
		if info, err := os.Stat(s.Path); err == nil && !info.IsDir() && !info.Mode().IsRegular() {
			return r.Project, fmt.Errorf("%s: a seed is read twice, so it cannot be a pipe or device", s.Path)
		}
	}
	if len(r.Tables) == 0 {
		err = fmt.Errorf("found no table in %s", strings.Join(arguments, ", "))
	}
	return r.Project, err
}

// ReadTable returns the definition with a name or logical ID, or else the only one in a file or folder.
func ReadTable(path, name string, o Options) (_ *Table, warnings []string, _ error) {
	r, _, err := readDefinitions([]string{path}, o)
	if err != nil {
		return nil, r.Warnings, err
	}
	t := r.find(name)
	switch {
	case len(r.Tables) == 0:
		err = fmt.Errorf("%s: expected the JSON that describe-table prints or that create-table accepts, or a template or model with a table", path)
	case len(r.Tables) == 1:
		t = r.Tables[0]
	case t == nil:
		err = fmt.Errorf("%s defines %s, but not %s", path, r.tableNames(), name)
	}
	return t, r.Warnings, err
}

// readDefinitions also returns the files that are no definitions.
func readDefinitions(arguments []string, o Options) (r *reader, others []file, err error) {
	r = newReader(o)
	var files []file
	for _, argument := range arguments {
		found, err := list(argument)
		if err != nil {
			return r, nil, err
		}
		files = append(files, found...)
	}
	slices.SortStableFunc(files, func(a, b file) int { return cmp.Compare(a.rank(), b.rank()) })
	for _, f := range files {
		r.claimNested(f)
	}
	for _, f := range files {
		if f.ignored {
			continue
		} else if id := identity(f.path); f.table != "" {
			others, r.seen[id] = append(others, f), true
		} else if !r.seen[id] {
			r.seen[id] = true
			if defined, err := r.readFile(&f); err != nil {
				return r, nil, err
			} else if !defined {
				others = append(others, f)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(o.Parameters)) {
		if !r.used[name] {
			r.Warnings = append(r.Warnings, fmt.Sprintf("no table uses the parameter %s", name))
		}
	}
	r.separateStacks()
	if err := r.removeDuplicates(); err != nil {
		return r, nil, err
	}
	var seeds []file
	for _, f := range others {
		isSeed := true
		if f.candidate != nil {
			if isSeed, err = r.settle(f); err != nil {
				return r, nil, err
			}
		}
		if isSeed {
			seeds = append(seeds, f)
		}
	}
	for _, f := range files {
		if f.ignored && !r.seen[identity(f.path)] {
			r.warnOfIgnored(f.path)
		}
	}
	return r, seeds, nil
}

// removeDuplicates allows a table to be defined twice in the same way, as in two stages of an application.
func (r *reader) removeDuplicates() error {
	var unique []*Table
	for _, t := range r.Tables {
		i := slices.IndexFunc(unique, func(u *Table) bool { return u.Name == t.Name })
		if i < 0 {
			unique = append(unique, t)
			continue
		}
		same := *t
		same.Position, same.LogicalID, same.origin = unique[i].Position, unique[i].LogicalID, unique[i].origin
		if !reflect.DeepEqual(&same, unique[i]) {
			return t.errorf("the table %s has another definition at %s: load only one of them", t.Name, same.Position)
		} else if t.origin.source != "" && same.origin.source != "" && t.origin.source != same.origin.source {
			r.warnf(t.Position, "the table %s is created once: %s defines it too", t.Name, same.File)
		}
	}
	r.Tables = unique
	return nil
}

// matches returns the table with a name, or else those with such a name or alias in any case.
func (r *reader) matches(name string) (found []*Table) {
	for _, t := range r.Tables {
		if t.Name == name {
			return []*Table{t}
		}
		if slices.ContainsFunc(append(t.aliases(), t.Name), func(alias string) bool { return alias != "" && strings.EqualFold(alias, name) }) {
			found = append(found, t)
		}
	}
	return found
}

// find returns the only match of a name, or nil.
func (r *reader) find(name string) *Table { return r.findNear(name, "") }

// findNear takes, of several matches, the one whose project is the closest around a path.
func (r *reader) findNear(name, path string) *Table {
	found := r.matches(name)
	for dir := identity(path); len(found) > 1 && path != "" && dir != filepath.Dir(dir); {
		dir = filepath.Dir(dir)
		if near := slices.DeleteFunc(slices.Clone(found), func(t *Table) bool { return projectOf(t.File) != dir }); len(near) > 0 {
			found = near
			break
		}
	}
	if len(found) != 1 {
		return nil
	}
	return found[0]
}

// notFound explains why find has no result.
func (r *reader) notFound(name string) string {
	if found := r.matches(name); len(found) > 1 {
		return fmt.Sprintf("%s stands for several tables, such as %s and %s: use one of these names", name, found[0].Name, found[1].Name)
	}
	return fmt.Sprintf("the table %s is not defined: the files define %s", name, r.tableNames())
}

func (r *reader) tableNames() string {
	var names []string
	for _, t := range r.Tables {
		names = append(names, t.Name)
	}
	return cmp.Or(strings.Join(names, ", "), "no table")
}
