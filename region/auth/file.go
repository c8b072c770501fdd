package auth

import (
	"crypto/cipher"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// contents is what a file says.
type contents struct {
	keys Keys
	// without is profiles without a key.
	without []string
	// roles are by name, and seals close and open the tokens of those who take them on.
	roles map[string]*Role
	seals []cipher.AEAD
	// providers vouch for others than users.
	providers []*provider
	// findings are the policy statements that can never match.
	findings []finding
}

// ParseKeys returns the keys of a file, and the names of profiles without one. The file has
// users with policies, in JSON: see usersText. Or it has credentials, whose keys may do
// everything:
//
//	# comment
//	[profile]
//	aws_access_key_id = AKID
//	aws_secret_access_key = secret   # comment
//
// Quotes around a value are not part of it. Other settings of a profile are left
// aside. So is a profile that has others and no key, as one for single sign-on. A profile
// with nothing or with half a key, and one key in two profiles, are errors: they are slips of
// the pen that would lock callers out.
func ParseKeys(file []byte) (keys Keys, without []string, err error) {
	c, err := parse(file)
	return c.keys, c.without, err
}

func parse(file []byte) (contents, error) {
	text, err := decode(file)
	if err != nil {
		return contents{}, err
	}
	if strings.HasPrefix(strings.TrimSpace(text), "{") {
		return parseUsers(text)
	}
	keys, without, err := parseProfiles(text)
	return contents{keys: keys, without: without}, err
}

func parseProfiles(text string) (keys Keys, without []string, err error) {
	p := parser{keys: Keys{}}
	number := 0
	for line := range strings.Lines(text) {
		number++
		if err := p.read(strings.TrimSpace(line)); err != nil {
			return nil, nil, fmt.Errorf("line %d %w", number, err)
		}
	}
	if err := p.finish(); err != nil {
		return nil, nil, err
	}
	if len(p.keys) == 0 {
		return nil, nil, errors.New("no profile has an aws_access_key_id and an aws_secret_access_key")
	}
	return p.keys, p.without, nil
}

// decode makes text of a file as editors and shells save it: with a byte-order mark,
// in UTF-16 if the mark says so, with lines that end as on other systems.
func decode(file []byte) (string, error) {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), file)
	if err != nil {
		return "", fmt.Errorf("not a text: %w", err)
	}
	if strings.ContainsRune(string(text), 0) {
		return "", errors.New("not a text in UTF-8: save it as that")
	}
	return strings.ReplaceAll(strings.ReplaceAll(string(text), "\r\n", "\n"), "\r", "\n"), nil
}

// parser is what has been read of a file so far.
type parser struct {
	keys    Keys
	without []string
	// current is the profile that is being read, nil before the first, and others how
	// many settings it has that are no part of a key.
	current *Key
	others  int
}

// read reads a line. Errors go on after "line 7".
func (p *parser) read(line string) error {
	line = uncommented(line)
	if line == "" {
		return nil
	}
	if line[0] == '[' && line[len(line)-1] == ']' {
		if err := p.finish(); err != nil {
			return fmt.Errorf("ends a profile that is wrong: %w", err)
		}
		p.current, p.others = &Key{Profile: strings.TrimSpace(line[1 : len(line)-1])}, 0
		return nil
	}
	if p.current == nil {
		return errors.New("stands before the first [profile]")
	}
	name, value, ok := strings.Cut(line, "=")
	if !ok {
		return errors.New("is not name = value")
	}
	value = unquoted(strings.TrimSpace(value))
	switch strings.ToLower(strings.TrimSpace(name)) {
	case "aws_access_key_id":
		p.current.ID = value
	case "aws_secret_access_key":
		p.current.Secret = value
	case "aws_session_token":
		p.current.SessionToken = value
	default:
		p.others++
	}
	return nil
}

// finish takes in the profile that ends.
func (p *parser) finish() error {
	k := p.current
	switch {
	case k == nil:
		return nil
	case k.ID == "" && k.Secret == "" && p.others > 0:
		p.without = append(p.without, k.Profile)
		return nil
	case k.ID == "" || k.Secret == "":
		return fmt.Errorf("profile %q lacks aws_access_key_id or aws_secret_access_key", k.Profile)
	}
	if other, ok := p.keys[k.ID]; ok {
		return fmt.Errorf("profiles %q and %q have the same aws_access_key_id", other.Profile, k.Profile)
	}
	k.Principal = k.principal()
	k.Principal.Unlimited = true
	p.keys[k.ID] = *k
	return nil
}

// uncommented is a line without its comment, which begins the line or follows a
// space: no key has one inside.
func uncommented(line string) string {
	for i, c := range line {
		if (c == '#' || c == ';') && (i == 0 || line[i-1] == ' ' || line[i-1] == '\t') {
			return strings.TrimSpace(line[:i])
		}
	}
	return line
}

// unquoted is a value without the quotes around it.
func unquoted(value string) string {
	if n := len(value); n >= 2 && value[0] == value[n-1] && (value[0] == '"' || value[0] == '\'') {
		return value[1 : n-1]
	}
	return value
}
