package project

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
)

// resolve replaces the intrinsic functions in a value. It returns nil for AWS::NoValue, and an invalid node
// for what only a deployment would know.
func (c *template) resolve(n *node) *node {
	if !n.is(mapKind) || len(n.keys) != 1 || n.keys[0].text != "Ref" && !strings.HasPrefix(n.keys[0].text, "Fn::") {
		return c.copy(n, c.resolve)
	}
	defer c.leave()
	if !c.enter() {
		return n.invalid(endless)
	}
	return c.charge(c.call(n))
}

func (c *template) call(n *node) *node {
	name, argument := n.keys[0].text, n.children[0]
	switch args := argument.elements(); {
	case argument.is(invalidKind):
		return argument
	case name == "Ref" && argument.scalar():
		return c.ref(argument.Position, argument.text)
	case name == "Fn::Sub" && argument.scalar():
		return c.sub(argument, nil)
	case name == "Fn::Sub" && len(args) > 0 && len(args) <= 2 && args[0].scalar():
		return c.sub(args[0], args[len(args)-1])
	case name == "Fn::Join" && len(args) == 2 && args[0].scalar():
		return join(n.Position, args[0].text, c.resolve(args[1]))
	case name == "Fn::If" && len(args) == 3:
		switch holds := c.condition(args[0]); {
		case holds.is(invalidKind):
			return holds
		case holds.text == "true":
			return c.resolve(args[1])
		}
		return c.resolve(args[2])
	case name == "Fn::FindInMap" && len(args) >= 3:
		return c.findInMap(n.Position, args)
	case name == "Ref", name == "Fn::Sub", name == "Fn::Join", name == "Fn::If", name == "Fn::FindInMap":
		return n.invalid("the arguments of %s are invalid", name)
	}
	return n.invalid("%s is not supported", name)
}

func (c *template) ref(at Position, name string) *node {
	declared := c.root.get("Parameters", name)
	value, given := c.parameter(name)
	passed := c.passed.get(name)
	if declared == nil || strings.HasPrefix(declared.get("Type").str(), "AWS::SSM::Parameter::Value") {
		passed = nil
	}
	switch kind, preset := declared.get("Type").str(), declared.get("Default"); {
	case name == "AWS::NoValue":
		return nil
	case passed.scalar():
		value = passed.text
	case given:
	case passed.is(invalidKind) && strings.HasSuffix(passed.text, " "+name+"=VALUE"): // the parent's parameter has the same name
		return passed
	case passed.is(invalidKind):
		return passed.invalid("%s; the parameter %s needs it: pass --parameter %[2]s=VALUE", passed.text, name)
	case !passed.absent():
		return passed
	case name == "AWS::Region":
		return c.awsRegion
	case name == "AWS::StackName" && c.stack != nil:
		return c.stack
	case name == "AWS::StackName":
		c.warnOfSAMConfig(at, name, "stack_name")
		value = "local"
	case strings.HasPrefix(kind, "AWS::SSM::Parameter::Value"): // its default is the name of a value, not a value
		return at.invalid("the parameter %s is stored in Systems Manager: pass --parameter %[1]s=VALUE", name)
	case preset.is(invalidKind):
		return preset
	case preset.scalar():
		c.warnOfSAMConfig(at, name, name)
		value = preset.text
	case declared != nil:
		return at.invalid("the parameter %s has no default: pass --parameter %[1]s=VALUE", name)
	default:
		value = map[string]string{"AWS::AccountId": c.o.Account, "AWS::Partition": "aws", "AWS::URLSuffix": "amazonaws.com"}[name]
		if value == "" {
			return at.invalid("%s is not a parameter of the template: pass --parameter %[1]s=VALUE", name)
		}
	}
	if kind := declared.get("Type").str(); kind != "CommaDelimitedList" && !strings.HasPrefix(kind, "List<") {
		return at.text(value)
	}
	list := &node{Position: at, kind: listKind}
	for element := range strings.SplitSeq(value, ",") {
		list.children = append(list.children, at.text(strings.TrimSpace(element)))
	}
	return list
}

var placeholder = regexp.MustCompile(`\$\{[^}]*\}`)

func (c *template) sub(text, variables *node) *node {
	parts, end := &node{kind: listKind}, 0
	for _, m := range placeholder.FindAllStringIndex(c.charge(text).text, -1) {
		var value *node
		name := strings.TrimSpace(text.text[m[0]+2 : m[1]-1])
		if literal, escaped := strings.CutPrefix(name, "!"); escaped {
			value = text.Position.text("${" + literal + "}")
		} else if variable := variables.get(name); variable != nil {
			value = c.resolve(variable)
		} else {
			value = c.ref(text.Position, name)
		}
		if c.charge(value); c.cost > maxCost {
			return text.invalid(endless)
		}
		parts.children, end = append(parts.children, text.Position.text(text.text[end:m[0]]), value), m[1]
	}
	parts.children = append(parts.children, text.Position.text(text.text[end:]))
	return join(text.Position, "", parts)
}

// maxText bounds the length of a string that is built from others.
const maxText = 64 << 10

func join(at Position, separator string, list *node) *node {
	if list.is(invalidKind) {
		return list
	} else if !list.is(listKind) {
		return at.invalid("expected a list of strings to join")
	}
	var parts []string
	length := 0
	for _, part := range list.children {
		if part.is(invalidKind) {
			return part
		} else if !part.scalar() {
			return at.invalid("only a string can be part of a string")
		}
		if parts, length = append(parts, part.text), length+len(part.text)+len(separator); length > maxText {
			return at.invalid("the string is longer than %d KiB", maxText>>10)
		}
	}
	return at.text(strings.Join(parts, separator))
}

func (c *template) findInMap(at Position, args []*node) *node {
	path := []string{"Mappings"}
	for _, arg := range args[:3] {
		if arg = c.resolve(arg); arg.is(invalidKind) {
			return arg
		}
		path = append(path, arg.str())
	}
	if value := cmp.Or(c.root.get(path...), args[len(args)-1].get("DefaultValue")); value != nil {
		return c.resolve(value)
	}
	return at.invalid("the template has no %s", strings.Join(path, "."))
}

// condition evaluates a named condition to the text true or false, or to an invalid node.
func (c *template) condition(name *node) *node {
	if definition := c.root.get("Conditions", name.str()); definition != nil {
		return c.evaluate(definition)
	}
	return name.invalid("the template has no condition %q", name.str())
}

func (c *template) evaluate(n *node) *node {
	defer c.leave()
	if !c.enter() {
		return n.invalid(endless)
	}
	result := func(holds bool) *node { return n.Position.text(strconv.FormatBool(holds)) }
	switch text := strings.ToLower(n.str()); {
	case n.is(invalidKind):
		return n
	case text == "true", text == "false":
		return result(text == "true")
	case len(n.keys) != 1:
		return n.invalid("expected a condition")
	}
	name, args := n.keys[0].text, n.children[0].elements()
	count := 0
	switch {
	case name == "Condition":
		return c.condition(n.children[0])
	case name == "Fn::Equals" && len(args) == 2:
		a, b := c.resolve(args[0]), c.resolve(args[1])
		if both := join(n.Position, "", &node{kind: listKind, children: []*node{a, b}}); both.is(invalidKind) {
			return both
		}
		return result(a.text == b.text)
	case len(args) == 0 || name != "Fn::Not" && name != "Fn::And" && name != "Fn::Or":
		return n.invalid("%s is not supported in a condition, or its arguments are invalid", name)
	}
	for _, arg := range args {
		if holds := c.evaluate(arg); holds.is(invalidKind) {
			return holds
		} else if holds.text == "true" {
			count++
		}
	}
	return result(name == "Fn::Not" && count == 0 || name == "Fn::And" && count == len(args) || name == "Fn::Or" && count > 0)
}
