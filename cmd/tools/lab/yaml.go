package lab

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"
)

// parse reads the one document of a file.
func parse(text []byte) (*yaml.Node, error) {
	d := yaml.NewDecoder(bytes.NewReader(text))
	var document, more yaml.Node
	switch err := d.Decode(&document); {
	case errors.Is(err, io.EOF):
		return nil, errors.New("the file is empty")
	case err != nil:
		return nil, syntaxError(text, err)
	}
	if err := d.Decode(&more); !errors.Is(err, io.EOF) {
		return nil, errors.New("the file holds more than one scenario")
	}
	return document.Content[0], nil
}

// syntaxError adds a hint for the two most common mistakes: tabs, which look like spaces, and colons in unquoted
// strings, such as statements.
func syntaxError(text []byte, err error) error {
	for i, line := range strings.Split(string(text), "\n") {
		if indent := line[:len(line)-len(strings.TrimLeft(line, " \t"))]; strings.Contains(indent, "\t") {
			return fmt.Errorf("line %d: indented with a tab: use spaces", i+1)
		}
	}
	message := strings.TrimPrefix(err.Error(), "yaml: ")
	if strings.Contains(message, "mapping values are not allowed") {
		message += ": a string with a colon followed by a space needs quotes"
	}
	return errors.New(message)
}

func errorAt(n *yaml.Node, format string, args ...any) error {
	return fmt.Errorf("line %d: %w", n.Line, fmt.Errorf(format, args...))
}

// readers read the values of a mapping by their keys.
type readers map[string]func(*yaml.Node) error

// read parses each value with the reader for its key. Unknown keys are rejected.
func (r readers) read(n *yaml.Node) error {
	return pairs(n, func(key string, k, v *yaml.Node) error {
		read, ok := r[key]
		if !ok {
			return errorAt(k, "unknown key %q, expected one of %s", key, strings.Join(slices.Sorted(maps.Keys(r)), ", "))
		}
		return read(v)
	})
}

// pairs calls f for each key of a mapping and its value, in order.
func pairs(n *yaml.Node, f func(key string, k, v *yaml.Node) error) error {
	if n.Kind != yaml.MappingNode {
		return errorAt(n, "expected a mapping, such as \"title: …\"")
	}
	seen := map[string]bool{}
	for i := 0; i < len(n.Content); i += 2 {
		k, v := n.Content[i], n.Content[i+1]
		if k.Kind != yaml.ScalarNode {
			return errorAt(k, "a key must be a plain word")
		}
		if seen[k.Value] {
			return errorAt(k, "duplicate key %q", k.Value)
		}
		seen[k.Value] = true
		if err := f(k.Value, k, v); err != nil {
			return err
		}
	}
	return nil
}

// elements calls f for each element of a list.
func elements(n *yaml.Node, f func(*yaml.Node) error) error {
	if n.Kind != yaml.SequenceNode {
		return errorAt(n, "expected a list")
	}
	for _, e := range n.Content {
		if err := f(e); err != nil {
			return err
		}
	}
	return nil
}

// into returns a parser that stores a non-empty string in s.
func into(s *string) func(*yaml.Node) error {
	return func(n *yaml.Node) error {
		if n.Kind != yaml.ScalarNode || n.ShortTag() != "!!str" || strings.TrimSpace(n.Value) == "" {
			return errorAt(n, "expected a string")
		}
		*s = strings.TrimSpace(n.Value)
		return nil
	}
}
