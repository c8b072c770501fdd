package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/pflag"
	"gopkg.in/yaml.v3"

	"github.com/roundtabledb/roundtable/storage/textfile"
)

const yamlNull = "!!null"

// parseConfig returns the settings of a YAML file. Only one document may have content: a second
// one could as well be another node's settings as more of this node's.
func parseConfig(file []byte) (map[string]yaml.Node, error) {
	text, err := textfile.Decode(file)
	if err != nil {
		return nil, err
	}
	var values map[string]yaml.Node
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return values, nil
		} else if err != nil {
			if before, _, found := bytes.Cut(text, []byte("\u00a0")); found {
				err = fmt.Errorf("%w (line %d has a no-break space)", err, 1+bytes.Count(before, []byte("\n")))
			}
			return nil, err
		}
		switch top := document.Content[0]; {
		case top.ShortTag() == yamlNull, top.Kind == yaml.MappingNode && len(top.Content) == 0:
		case values != nil:
			return nil, fmt.Errorf("line %d starts a second YAML document: remove the --- to put all settings in one", document.Line)
		case top.Kind != yaml.MappingNode:
			return nil, fmt.Errorf(`line %d: expected "name: value", with a space after the colon`, top.Line)
		default:
			if err := top.Decode(&values); err != nil {
				return nil, err
			}
		}
	}
}

// flatten converts a YAML value to command-line values: a list to several, a map to name=value.
func flatten(f *pflag.Flag, node *yaml.Node) ([]string, error) {
	node = resolveAlias(node)
	_, isList := f.Value.(pflag.SliceValue)
	switch {
	case isList && node.ShortTag() == yamlNull:
		return nil, nil
	case !isList && node.Kind == yaml.SequenceNode && len(node.Content) > 1:
		return nil, errors.New("expected one value, found a list")
	case node.Kind != yaml.MappingNode || len(node.Content) > 0 && f.Value.Type() != "stringArray":
		return scalars(node)
	}
	var all []string
	for i := 0; i+1 < len(node.Content); i += 2 {
		name, err := scalar(node.Content[i])
		if err != nil {
			return nil, err
		}
		values, err := scalars(node.Content[i+1])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		for _, v := range values {
			all = append(all, name+"="+v)
		}
	}
	return all, nil
}

func resolveAlias(node *yaml.Node) *yaml.Node {
	if node.Kind == yaml.AliasNode {
		return node.Alias
	}
	return node
}

// scalars reads a scalar or a list of them.
func scalars(node *yaml.Node) ([]string, error) {
	nodes := []*yaml.Node{node}
	if node = resolveAlias(node); node.Kind == yaml.SequenceNode {
		nodes = node.Content
	}
	var all []string
	for _, n := range nodes {
		value, err := scalar(n)
		if err != nil {
			return nil, err
		}
		all = append(all, value)
	}
	return all, nil
}

// scalar returns a value as it was typed, so that names such as no, 007 and 1.10 stay text.
func scalar(node *yaml.Node) (string, error) {
	node = resolveAlias(node)
	switch tag := node.ShortTag(); {
	case node.Kind != yaml.ScalarNode:
		return "", errors.New("expected a plain value, found a map or a list: quote it if it is text")
	case tag == "!!binary" || !strings.HasPrefix(tag, "!!") || node.Style&yaml.TaggedStyle != 0 && node.Value == "" && tag != "!!str":
		return "", errors.New("YAML tags are not supported: quote a value that starts with an exclamation mark")
	case tag == yamlNull && node.Value != "":
		return "", errors.New(`null is ambiguous: remove the setting for its default, write "" for an empty value, or quote it if it is text`)
	case tag == yamlNull && node.Anchor != "":
		return "", errors.New("found a YAML anchor without a value: quote a value that starts with &")
	}
	return node.Value, nil
}
