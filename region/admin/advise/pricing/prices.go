// Package pricing estimates what observed traffic would cost on Amazon DynamoDB, from a table of
// prices that users can edit. It does no I/O.
package pricing

import (
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/roundtabledb/roundtable/storage/textfile"
)

// DefaultFile is the built-in price table, in the format that Parse reads.
//
//go:embed prices.yaml
var DefaultFile string

// Prices is a price table.
type Prices struct {
	Source
	Standard, StandardIA Class
	OneYear, ThreeYear   Term
}

// Source says when and where prices applied.
type Source struct {
	Date     string `json:"date"`
	Region   string `json:"region"`
	Currency string `json:"currency"`
}

// Class is the prices of a table class.
type Class struct {
	// OnDemand is per million request units, and Provisioned per capacity unit and hour.
	OnDemand, Provisioned Rates
	// Storage is per GB and month.
	Storage float64
}

// Rates is the price of each kind of unit.
type Rates struct{ Read, Write, ReplicatedWrite float64 }

// Term is the prices of reserved capacity for one length of commitment.
type Term struct{ Read, Write Block }

// Block is the price of BlockUnits reserved capacity units.
type Block struct{ Upfront, Hourly float64 }

// setter stores the value of one key.
type setter func(value string) error

// keys returns the file's keys, with sections joined by dots.
func (p *Prices) keys() map[string]setter {
	keys := map[string]setter{"date": p.setDate, "region": setText(&p.Region), "currency": setText(&p.Currency)}
	for name, class := range map[string]*Class{"standard": &p.Standard, "standard-ia": &p.StandardIA} {
		keys[name+".storage"] = setPrice(&class.Storage)
		for mode, rates := range map[string]*Rates{".on-demand": &class.OnDemand, ".provisioned": &class.Provisioned} {
			keys[name+mode+".read"] = setPrice(&rates.Read)
			keys[name+mode+".write"] = setPrice(&rates.Write)
			keys[name+mode+".replicated-write"] = setPrice(&rates.ReplicatedWrite)
		}
	}
	for name, term := range map[string]*Term{"reserved.one-year": &p.OneYear, "reserved.three-year": &p.ThreeYear} {
		for kind, block := range map[string]*Block{".read": &term.Read, ".write": &term.Write} {
			keys[name+kind+"-upfront"] = setPrice(&block.Upfront)
			keys[name+kind+"-hourly"] = setPrice(&block.Hourly)
		}
	}
	return keys
}

func (p *Prices) setDate(value string) error {
	if _, err := time.Parse(time.DateOnly, value); err != nil {
		return fmt.Errorf("%q is not a date: write it as YYYY-MM-DD", value)
	}
	p.Date = value
	return nil
}

func setText(field *string) setter {
	return func(value string) error {
		*field = value
		return nil
	}
}

// decimal excludes what strconv also accepts: NaN, infinity and hexadecimal.
var decimal = regexp.MustCompile(`^[+-]?(\d+\.?\d*|\.\d+)([eE][+-]?\d+)?$`)

// maxPrice keeps every total finite.
const maxPrice = 1e12

func setPrice(field *float64) setter {
	return func(value string) error {
		if !decimal.MatchString(value) {
			return fmt.Errorf("%q is not a price: write a number such as 0.125, without commas or a currency sign", value)
		}
		price, err := strconv.ParseFloat(value, 64)
		switch {
		case strings.HasPrefix(value, "-"):
			return fmt.Errorf("the price %s is negative", value)
		case err != nil || price > maxPrice:
			return fmt.Errorf("the price %s is too large", value)
		}
		*field = price
		return nil
	}
}

// Parse reads a price file. Its error names each key that is unknown, repeated, missing or invalid.
func Parse(file []byte) (Prices, error) {
	top, err := document(file)
	if err != nil {
		return Prices{}, err
	}
	var prices Prices
	p := parser{keys: prices.keys(), seen: map[string]bool{}}
	p.section("", top)
	var missing []string
	for _, key := range slices.Sorted(maps.Keys(p.keys)) {
		if !p.seen[key] {
			missing = append(missing, key)
		}
	}
	if len(missing) > 0 {
		p.problems = append(p.problems, fmt.Errorf("missing: %s", strings.Join(missing, ", ")))
	}
	if len(p.problems) > 0 {
		return Prices{}, errors.Join(p.problems...)
	}
	return prices, nil
}

// document returns the mapping of the only YAML document that has content.
func document(file []byte) (*yaml.Node, error) {
	text, err := textfile.Decode(file)
	if err != nil {
		return nil, err
	}
	// Text that is pasted from a web page has no-break spaces, and comments may be in any encoding.
	text = bytes.ReplaceAll(text, []byte("\u00a0"), []byte(" "))
	decoder := yaml.NewDecoder(bytes.NewReader(bytes.ToValidUTF8(text, []byte("\ufffd"))))
	var top *yaml.Node
	for {
		var doc yaml.Node
		err := decoder.Decode(&doc)
		switch {
		case errors.Is(err, io.EOF) && top == nil:
			return nil, errors.New("the file has no prices")
		case errors.Is(err, io.EOF):
			return top, nil
		case err != nil && bytes.Contains(text, []byte("\n\t")):
			return nil, fmt.Errorf("%w (indent with spaces, not tabs)", err)
		case err != nil:
			return nil, err
		case isNull(doc.Content[0]):
		case top != nil:
			return nil, fmt.Errorf("line %d starts a second YAML document: remove the ---", doc.Line)
		case doc.Content[0].Kind != yaml.MappingNode:
			return nil, fmt.Errorf(`line %d: expected "name: value", with a space after the colon`, doc.Content[0].Line)
		default:
			top = doc.Content[0]
		}
	}
}

func isNull(node *yaml.Node) bool { return node.ShortTag() == "!!null" }

type parser struct {
	keys     map[string]setter
	seen     map[string]bool
	problems []error
}

func (p *parser) section(prefix string, mapping *yaml.Node) {
	for pair := range slices.Chunk(mapping.Content, 2) {
		key := prefix + pair[0].Value
		if err := p.entry(key, pair[1]); err != nil {
			p.problems = append(p.problems, fmt.Errorf("line %d: %s: %w", pair[0].Line, key, err))
		}
	}
}

func (p *parser) entry(key string, node *yaml.Node) error {
	if node.Kind == yaml.AliasNode {
		node = node.Alias
	}
	if p.seen[key] {
		return errors.New("the key appears twice")
	}
	p.seen[key] = true
	set, isValue := p.keys[key]
	value := strings.TrimSpace(node.Value)
	switch {
	case isValue && node.Kind != yaml.ScalarNode:
		return errors.New("expected one value, found a map or a list")
	case isValue && (isNull(node) || value == ""):
		return errors.New("the value is missing")
	case isValue:
		return set(value)
	case !p.isSection(key):
		return errors.New("unknown key")
	case node.Kind != yaml.MappingNode:
		return errors.New("expected indented keys below it")
	}
	p.section(key+".", node)
	return nil
}

func (p *parser) isSection(name string) bool {
	for key := range p.keys {
		if strings.HasPrefix(key, name+".") {
			return true
		}
	}
	return false
}
