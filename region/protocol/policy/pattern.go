package policy

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// glob is a string with wildcards. They are negative runes, so they cannot collide with characters.
type glob []rune

const (
	anyText   rune = -1 // *
	anyLetter rune = -2 // ?
	separator rune = -3 // a colon between two parts of an ARN, within matchARN
)

// match reports whether g matches all of text.
func (g glob) match(text string) bool { return g.matchRunes([]rune(text)) }

// arnSeparators is the number of colons between the parts of an ARN. Any further colon belongs to its resource.
const arnSeparators = 5

// matchARN is match, but compares the parts of an ARN one by one. Otherwise arn:aws:iam::*:user/dev/* would match the
// path /ops/x:user/dev/. In a pattern with fewer parts, a * also stands for the missing ones.
func (g glob) matchARN(text string) bool {
	if strings.Count(text, ":") <= arnSeparators {
		return g.match(text)
	}
	return glob(markSeparators(slices.Clone(g))).matchRunes(markSeparators([]rune(text)))
}

func markSeparators(arn []rune) []rune {
	for range arnSeparators {
		if i := slices.Index(arn, ':'); i >= 0 {
			arn[i] = separator
		}
	}
	return arn
}

func (g glob) matchRunes(letters []rune) bool {
	at, star, from := 0, -1, 0
	for i := 0; i < len(letters); {
		switch {
		case at < len(g) && g[at] == anyText:
			star, from = at, i
			at++
		case at < len(g) && (g[at] == anyLetter || g[at] == letters[i]):
			at++
			i++
		case star >= 0: // backtrack: let the last * match one more character
			from++
			at, i = star+1, from
		default:
			return false
		}
	}
	for at < len(g) && g[at] == anyText {
		at++
	}
	return at == len(g)
}

// pattern is a string in a policy: a sequence of globs, each optionally followed by a variable.
type pattern []piece

type piece struct {
	text     glob
	variable *variable
}

// variable is a policy variable, which is replaced by the value of a condition key.
type variable struct {
	key      string
	fallback *string
}

// readPattern parses a string in which * and ? are wildcards if wild is set. Only policies of version 2012-10-17
// support variables.
func readPattern(text string, wild, variables bool) (pattern, error) {
	var p pattern
	var current glob
	for text != "" {
		if rest, ok := strings.CutPrefix(text, "${"); ok {
			inner, behind, closed := strings.Cut(rest, "}")
			switch {
			case !closed:
				return nil, fmt.Errorf("%q has a variable without a closing brace", text)
			case !variables:
				return nil, fmt.Errorf(`the variable ${%s} needs a policy with "Version": "2012-10-17"`, inner)
			}
			text = behind
			if inner == "*" || inner == "?" || inner == "$" {
				current = append(current, rune(inner[0]))
				continue
			}
			v, err := readVariable(inner)
			if err != nil {
				return nil, err
			}
			p = append(p, piece{current, v})
			current = nil
			continue
		}
		r, width := utf8.DecodeRuneInString(text)
		text = text[width:]
		switch {
		case wild && r == '*':
			r = anyText
		case wild && r == '?':
			r = anyLetter
		}
		current = append(current, r)
	}
	return append(p, piece{text: current}), nil
}

// readVariable reads "aws:PrincipalTag/team, 'nobody'".
func readVariable(text string) (*variable, error) {
	name, fallback, has := strings.Cut(text, ",")
	key, err := readKey(strings.TrimSpace(name))
	if err != nil {
		return nil, fmt.Errorf("the variable ${%s}: %w", text, err)
	}
	if selectsItemData(key) || key == TagKeys {
		return nil, fmt.Errorf("the variable ${%s} is multivalued and cannot be substituted", text)
	}
	v := &variable{key: key}
	if !has {
		return v, nil
	}
	fallback = strings.TrimSpace(fallback)
	if len(fallback) < 2 || fallback[0] != '\'' || fallback[len(fallback)-1] != '\'' {
		return nil, fmt.Errorf("the variable ${%s}: the default value must be in single quotes", text)
	}
	fallback = fallback[1 : len(fallback)-1]
	v.fallback = &fallback
	return v, nil
}

// resolve substitutes the values of variables literally, so they never act as wildcards. It reports false if a
// variable has no value.
func (p pattern) resolve(r *Request) (glob, bool, error) {
	if len(p) == 1 {
		return p[0].text, true, nil
	}
	var g glob
	for _, piece := range p {
		g = append(g, piece.text...)
		if piece.variable == nil {
			continue
		}
		values, err := r.values(piece.variable.key)
		switch {
		case err != nil:
			return nil, false, err
		case len(values) > 1 && tagKind(piece.variable.key) != "": // tag keys that differ only in case
			return nil, false, ErrUnknownValue
		case len(values) > 0:
			g = append(g, []rune(values[0])...)
		case piece.variable.fallback != nil:
			g = append(g, []rune(*piece.variable.fallback)...)
		default:
			return nil, false, nil
		}
	}
	return g, true, nil
}
