package project

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// serverless is a configuration of the Serverless Framework.
type serverless struct {
	*reader
	root *node
	// files has the documents that ${file(...)} has named.
	files map[string]*node
	// major is the framework's version, if it is known, and env3 and env4 are what two versions take from .env files.
	major      string
	env3, env4 dotenv
	// applied has the positions of the key schemas in the service's stacks.
	applied map[Position]bool
}

func (r *reader) readServerless(root *node) error {
	s := &serverless{reader: r, root: r.distinct(root), files: map[string]*node{}, applied: map[Position]bool{}}
	s.settleStage()
	at, before := s.root.Position, len(r.Tables)
	stack := s.follow(s.root, "provider.stackName")
	if stack.absent() {
		stack = join(at, "-", &node{kind: listKind, children: []*node{cmp.Or(s.self(at, "service.name"), at.text(s.folderName())), s.stage(at)}})
	}
	resources, err := s.resources()
	if err != nil {
		return err
	}
	if err := s.readStack(resources, stack, s.expand(s.follow(s.root, "provider.stackParameters"))); err != nil {
		return err
	}
	plugins := s.plugins()
	if slices.Contains(plugins, "serverless-plugin-additional-stacks") {
		if err := s.additionalStacks(stack); err != nil {
			return err
		}
	}
	if tags := s.root.get("provider", "stackTags"); !tags.absent() && len(r.Tables) > before {
		s.warnf(tags.Position, "provider.stackTags is not applied: a table gets only its own Tags")
	}
	s.warnOfOtherTables()
	s.listSeeds()
	return nil
}

// settleStage resolves the stage, which may come from .env, and then reads the stage's own .env file.
func (s *serverless) settleStage() {
	s.major = s.version()
	s.readEnvironment(s.source(s.root.Position, "opt:stage").str())
	if provider := s.interpolate(s.root.get("provider")); provider.is(mapKind) {
		s.root = s.root.with("provider", provider.with("stage", s.interpolate(provider.get("stage"))))
	}
	s.readEnvironment(s.stage(s.root.Position).str())
}

// path resolves a name in the service's folder, which is the current one if the configuration comes from a pipe.
func (s *serverless) path(name string) string {
	if info, err := os.Stat(s.root.File); filepath.IsAbs(name) || err == nil && !info.Mode().IsRegular() {
		return name
	}
	return filepath.Join(filepath.Dir(s.root.File), name)
}

func (s *serverless) folderName() string { return filepath.Base(identity(s.path("."))) }

// mergeParts takes an object, or a list of objects to merge.
func (s *serverless) mergeParts(name string, n *node) (*node, error) {
	parts := []*node{n}
	if n.is(listKind) {
		parts = n.children
	}
	merged := &node{Position: s.root.Position, kind: mapKind}
	for _, part := range parts {
		if !part.absent() && !part.is(mapKind) {
			return nil, part.mismatch(name, "an object")
		}
		part = s.distinct(part)
		merged = merge(merged, part.with("Resources", s.distinct(part.get("Resources"))))
	}
	return merged, nil
}

// resources returns the template of the service's own stack.
func (s *serverless) resources() (*node, error) {
	merged, err := s.mergeParts("resources", s.expand(s.root.get("resources")))
	if err != nil {
		return nil, err
	}
	merged = merge(merged, s.constructs())
	s.skip(merged, "$ref", "Fn::Transform")
	extensions := merged.get("extensions")
	if extensions.is(invalidKind) {
		s.warnf(extensions.Position, "extensions is not applied: %s", extensions.text)
	}
	for i, id := range extensions.names() {
		extension, resource := extensions.children[i], merged.get("Resources", id.text)
		if resource == nil && strings.Contains(strings.ToLower(id.text), "table") || extension.is(invalidKind) {
			s.warnf(id.Position, "the extension of %s is not applied", id.text)
		} else if resource.is(mapKind) {
			properties, changes := resource.get("Properties"), extension.get("Properties")
			if changes.is(invalidKind) || properties == nil {
				properties = changes
			}
			for j, key := range changes.names() { // unlike in a list of resources, a property is replaced as a whole
				properties = properties.with(key.text, changes.children[j])
			}
			resource = resource.with("Properties", properties).with("Condition", extension.get("Condition"))
			merged = merged.with("Resources", merged.get("Resources").with(id.text, resource))
		}
	}
	return merged, nil
}

// readStack takes the parameters in the form of CloudFormation's API.
func (s *serverless) readStack(root, name, parameters *node) error {
	c := &template{reader: s.reader, root: root, stack: name, awsRegion: s.awsRegion(root.Position), label: cmp.Or(name.str(), s.folderName())}
	if c.passed = parameters; !parameters.is(invalidKind) {
		c.passed = &node{kind: mapKind}
		for _, p := range parameters.elements() {
			c.passed = c.passed.with(p.get("ParameterKey").str(), p.get("ParameterValue"))
		}
	}
	root.get("Resources").walk(func(key, value *node) {
		if key.text == "KeySchema" {
			s.applied[value.Position] = true
		}
	})
	return c.read()
}

func (s *serverless) additionalStacks(main *node) error {
	stacks, err := s.mergeParts("additionalStacks", s.expand(s.follow(s.root, "custom.additionalStacks")))
	if err != nil {
		return err
	}
	for i, id := range stacks.names() {
		root, err := s.mergeParts(id.text, stacks.children[i])
		if err != nil {
			return err
		}
		name := cmp.Or(root.get("StackName"), join(id.Position, "-", &node{kind: listKind, children: []*node{main, id}}))
		if err := s.readStack(root, name, root.get("DeployParameters")); err != nil {
			return err
		}
	}
	return nil
}

// constructs returns a template with the tables of the plugin Lift. Their logical IDs are the constructs' names.
func (s *serverless) constructs() *node {
	all, resources := s.follow(s.root, "constructs"), &node{Position: s.root.Position, kind: mapKind}
	if all.is(invalidKind) {
		s.warnf(all.Position, "constructs is not applied: %s", all.text)
	}
	for i, id := range all.names() {
		construct := s.interpolate(all.children[i])
		if kind := s.follow(construct, "type"); kind.is(invalidKind) {
			s.warnf(id.Position, "%s is skipped: %s", id.text, kind.text)
		} else if kind.str() == "database/dynamodb-single-table" {
			construct = s.expand(construct)
			resources.add(id, merge(liftTable(id.Position, construct), construct.get("extensions", "table")))
		}
	}
	if len(resources.keys) == 0 {
		return nil
	}
	return (&node{Position: resources.Position, kind: mapKind}).with("Resources", resources)
}

func liftTable(at Position, construct *node) *node {
	const maxGlobal, local = 20, 5
	count, lsi := cmp.Or(construct.get("gsiCount"), at.text("0")), construct.get("localSecondaryIndexes")
	global, err := strconv.Atoi(count.str())
	if err != nil || global < 0 || global > maxGlobal {
		return at.invalid("%s", count.mismatch("gsiCount", "a number from 1 to 20").Cause)
	} else if lsi.is(invalidKind) {
		return lsi
	}
	var attributes, globals, locals string
	keys := func(partition, sort string) string {
		for _, name := range []string{partition, sort} {
			if definition := "{AttributeName: " + name + ", AttributeType: S}, "; !strings.Contains(attributes, definition) {
				attributes += definition
			}
		}
		return fmt.Sprintf("KeySchema: [{AttributeName: %s, KeyType: HASH}, {AttributeName: %s, KeyType: RANGE}]", partition, sort)
	}
	const index = "{IndexName: %s, %s, Projection: {ProjectionType: ALL}}, "
	primary := keys("PK", "SK")
	for i := 1; i <= local && lsi.str() == "true"; i++ {
		name := fmt.Sprint("LSI-", i)
		locals += fmt.Sprintf(index, name, keys("PK", name+"-SK"))
	}
	for i := 1; i <= global; i++ {
		name := fmt.Sprint("GSI-", i)
		globals += fmt.Sprintf(index, name, keys(name+"-PK", name+"-SK"))
	}
	table, _ := parseYAML(at.File, fmt.Appendf([]byte(strings.Repeat("\n", at.Line-1)), "{Type: 'AWS::DynamoDB::Table', Properties: {%s, "+
		"AttributeDefinitions: [%s], GlobalSecondaryIndexes: [%s], LocalSecondaryIndexes: [%s], BillingMode: PAY_PER_REQUEST, "+
		"StreamSpecification: {StreamViewType: NEW_AND_OLD_IMAGES}, TimeToLiveSpecification: {AttributeName: TimeToLive, Enabled: true}, "+
		"PointInTimeRecoverySpecification: {PointInTimeRecoveryEnabled: true}}}", primary, attributes, globals, locals)) // the text is valid
	return table
}

var (
	// tablePlugin matches the plugins that may define tables or rewrite the configuration, and the project's own.
	tablePlugin = regexp.MustCompile(`(?i)^\.|dynamo|table|if-?else|conditional|merge|import-config|include$|dotenv|composed-vars|nested-stacks|amplify`)
	// localPlugin matches those of them that only serve the tables which are defined elsewhere.
	localPlugin = regexp.MustCompile(`^serverless-(dynamodb(-local|-seed|-client)?|offline-dynamodb-streams?|plugin-offline-dynamodb-stream)$`)
)

// plugins also warns of those that may make a difference.
func (s *serverless) plugins() (names []string) {
	list := s.expand(s.root.get("plugins"))
	if list = cmp.Or(list.get("modules"), list); list.is(invalidKind) {
		s.warnf(list.Position, "the plugins are unknown: %s", list.text)
	}
	for _, n := range list.elements() {
		if names = append(names, n.str()); tablePlugin.MatchString(n.str()) && !localPlugin.MatchString(n.str()) {
			s.warnf(n.Position, "the plugin %s is not run: if it adds or changes tables, load the template that `serverless package` writes to .serverless", n.text)
		}
	}
	return names
}

// warnOfOtherTables finds what looks like a table in the settings of plugins. The variables in other settings
// do not matter, so a reader of its own takes their warnings.
func (s *serverless) warnOfOtherTables() {
	quiet := *s
	quiet.reader, quiet.files = newReader(s.o), maps.Clone(s.files)
	settings := quiet.expand(s.root.get("custom"))
	for i, name := range settings.names() {
		settings.children[i].walk(func(key, value *node) {
			if key.text == "KeySchema" && !s.applied[value.Position] || slices.Contains([]string{"keySchema", "partitionKey", "hashKey"}, key.text) {
				s.warnf(name.Position, "custom.%s is not applied: it seems to define a table, but neither resources nor a supported plugin uses it", name.text)
			}
		})
	}
}

// listSeeds reads the settings of the plugins serverless-dynamodb, serverless-dynamodb-local and serverless-dynamodb-seed.
func (s *serverless) listSeeds() {
	plugin := cmp.Or(s.follow(s.root, "custom.serverless-dynamodb"), s.follow(s.root, "custom.dynamodb"))
	categories := s.expand(s.follow(plugin, "seed"))
	if categories.absent() {
		categories = s.expand(s.follow(s.root, "custom.seed")).mapped(func(n *node) *node {
			if n.get("table") == nil || !n.get("sources").is(listKind) {
				return nil // the name is common
			}
			return (&node{kind: mapKind}).with("sources", &node{kind: listKind, children: []*node{n}})
		})
	}
	if categories.is(invalidKind) || categories.is(listKind) {
		s.warnf(categories.Position, "the seeds are not applied: %s", categories.mismatch("seed", "an object").Cause)
	}
	if len(categories.names()) == 0 {
		return
	}
	option := s.source(s.root.Position, "opt:seed")
	choice := cmp.Or(option, s.follow(plugin, "start.seed"))
	all, chosen := choice.absent() || choice.str() == "true" || choice.str() == "false" && option == nil, strings.Split(choice.str(), ",")
	for _, name := range chosen {
		if !all && name != "false" && categories.get(name) == nil {
			err := choice.mismatch("seed", "true, false or a list of the seed categories")
			s.listed = append(s.listed, listedSeed{chosen: true, err: err, fatal: option != nil})
		}
	}
	for i, name := range categories.names() {
		sources := categories.children[i].get("sources")
		if !sources.is(listKind) {
			s.warnf(name.Position, "the seeds of %s are not applied: they need a list of sources", name.text)
		}
		for _, source := range sources.elements() {
			s.listSource(source, all || slices.Contains(chosen, name.text))
		}
	}
}

func (s *serverless) listSource(source *node, chosen bool) {
	table := cmp.Or(source.get("table", "Ref"), source.get("table"), source.Position.text(""))
	for _, member := range []string{"sources", "rawsources"} {
		list := source.get(member)
		if !list.absent() && !list.is(listKind) {
			s.listed = append(s.listed, listedSeed{chosen: chosen, err: list.mismatch(member, "a list")})
		}
		for _, name := range list.elements() {
			seed := listedSeed{file: file{path: s.path(name.str()), table: table.str(), near: s.root.File}, at: name.Position, chosen: chosen}
			switch {
			case name.str() == "":
				seed.err = name.mismatch("a source", "a file's name")
			case seed.table == "":
				seed.err = name.errorf("%s: %s", seed.path, table.mismatch("table", "a table's name").Cause)
			case !exists(seed.path):
				seed.err = name.errorf("%s does not exist", seed.path)
			case !strings.EqualFold(filepath.Ext(seed.path), ".json"):
				seed.err = name.errorf("%s is not JSON, and code is never run", seed.path)
			}
			s.listed = append(s.listed, seed)
		}
	}
}

// listedSeed is a seed that serverless.yml names. Its error matters only if items are loaded.
type listedSeed struct {
	file
	at  Position
	err *Error
	// chosen is false for a category that is left out.
	chosen bool
	// fatal is set for a mistake in the arguments. One in the list is only a warning, because many lists are
	// out of date or meant for another stage, and the tables are of use without them.
	fatal bool
}

// addListed adds the listed seeds, and returns the files that remain. Only an argument with a table overrides a list.
// A folder does not bring in a category that is left out.
func (r *reader) addListed(files []file) ([]file, error) {
	for _, s := range r.listed {
		id := identity(s.path)
		if s.fatal {
			return nil, s.err
		} else if slices.ContainsFunc(files, func(f file) bool { return f.table != "" && identity(f.path) == id }) {
			continue
		}
		if s.chosen {
			t, problem := r.tableOf(s.file)
			if s.err != nil || t == nil {
				err := cmp.Or(s.err, s.at.errorf("%s: %s", s.path, problem))
				r.warnf(err.Position, "a listed seed is skipped: %s", err.Cause)
				continue
			}
			if !slices.ContainsFunc(r.Seeds, func(o Seed) bool { return o.Table == t.Name && o.Path == s.path }) { // as another category may
				r.Seeds = append(r.Seeds, Seed{Table: t.Name, Path: s.path, Buffers: true})
			}
		}
		files = slices.DeleteFunc(files, func(f file) bool { return (s.chosen || f.inFolder) && identity(f.path) == id })
	}
	return files, nil
}
