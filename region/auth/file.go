package auth

import (
	"crypto/cipher"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage/textfile"
)

// contents is a parsed credentials file.
type contents struct {
	account policy.Account
	keys    Keys
	// without lists the profiles that have no key.
	without []string
	// roles holds the roles by name. seals encrypt and decrypt the tokens of their sessions.
	roles map[string]*Role
	seals []cipher.AEAD
	// providers are the OpenID Connect providers that authenticate web identities.
	providers []*provider
	// findings are the policy statements that can never match.
	findings []finding
	// findingsWithStore are those that remain if any user or role may be stored.
	findingsWithStore []finding
	// weakened has an error for each policy that another account's ID or a misspelled action makes weaker than it reads.
	weakened []error
	// sessionKeys are the secrets behind seals.
	sessionKeys []string
	// file is what the IAM API lists and imports.
	file *identity.File
	// digest identifies the contents.
	digest string
}

// ParseKeys returns the keys of a file, and the names of the profiles without one. The file is either JSON with
// users and policies (see usersText), or an INI credentials file, whose keys have full access:
//
//	# comment
//	[profile]
//	aws_access_key_id = AKID
//	aws_secret_access_key = secret   # comment
//
// Quotes around a value are removed. A profile's other settings are ignored, as is a profile with other settings
// and no key, such as one for single sign-on. An empty profile, an incomplete key and a key that appears in two
// profiles are errors, because they are typos that would lock callers out.
func ParseKeys(file []byte) (keys Keys, without []string, err error) {
	c, err := parse(file, policy.Account{ID: cluster.DefaultAccount})
	return c.keys, c.without, err
}

func parse(file []byte, account policy.Account) (contents, error) {
	text, err := decode(file)
	if err != nil {
		return contents{}, err
	}
	if strings.HasPrefix(strings.TrimSpace(text), "{") {
		c, err := parseUsers(text, account)
		if err == nil {
			c.digest, err = digestOfUsers(text)
		}
		if err == nil {
			c.file, err = identity.ParseFile(text, account)
		}
		return c, err
	}
	c := contents{account: account}
	if c.keys, c.without, err = parseProfiles(text, account.ID); err == nil {
		c.file = describeProfiles(c.keys, account)
		c.digest, err = digestOfProfiles(c.keys)
	}
	return c, err
}

func parseProfiles(text, account string) (keys Keys, without []string, err error) {
	p := parser{account: account, keys: Keys{}}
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

// decode returns the text of a file, whichever encoding it was saved in.
func decode(file []byte) (string, error) {
	text, err := textfile.Decode(file)
	return string(text), err
}

// parser holds the state of a partly parsed file.
type parser struct {
	account string
	keys    Keys
	without []string
	// current is the profile that is being parsed, or nil before the first. others counts its settings that are not
	// part of a key.
	current *Key
	others  int
}

// read parses a line. Its errors are worded to follow a prefix such as "line 7".
func (p *parser) read(whole string) error {
	line := uncommented(whole)
	if line == "" {
		return nil
	}
	if line[0] == '[' && line[len(line)-1] == ']' {
		if err := p.finish(); err != nil {
			return fmt.Errorf("ends an invalid profile: %w", err)
		}
		p.current, p.others = &Key{Profile: strings.TrimSpace(line[1 : len(line)-1])}, 0
		return nil
	}
	if line[0] == '[' {
		return errors.New("is not a [profile] on a line of its own")
	}
	if p.current == nil {
		return errors.New("comes before the first [profile]; a JSON file must start with { and cannot have comments")
	}
	name, value, ok := strings.Cut(line, "=")
	if !ok {
		return errors.New("is not name = value")
	}
	name, value = strings.ToLower(strings.TrimFunc(name, invisible)), strings.TrimSpace(value)
	name, _, colon := strings.Cut(name, ":")
	var field *string
	switch name = strings.TrimSpace(name); name {
	case "aws_access_key_id":
		field = &p.current.ID
	case "aws_secret_access_key":
		field = &p.current.Secret
	case "aws_session_token":
		field = &p.current.SessionToken
	default:
		p.others++
		return nil
	}
	bare := unquoted(value)
	switch {
	case colon:
		return errors.New("is not name = value")
	case *field != "" && *field != bare:
		return fmt.Errorf("sets %s of profile %q a second time: give each key its own [profile]", name, p.current.Profile)
	case bare == value && strings.IndexAny(value, `"'`) == 0 && strings.Contains(whole[len(line):], value[:1]):
		return fmt.Errorf("has a comment inside the quotes of %s: a space before # or ; starts one", name)
	case !utf8.ValidString(bare):
		return fmt.Errorf("has an %s that is not UTF-8", name)
	case strings.IndexAny(bare, "“”„‘’") == 0 || strings.ContainsFunc(bare, func(r rune) bool { return unicode.Is(unicode.Cf, r) }):
		return fmt.Errorf("has typographic quotes or an invisible character in %s", name)
	}
	*field = bare
	return nil
}

// warnOfPaddedKeys reports keys that were probably pasted with white space around them.
func warnOfPaddedKeys(log *slog.Logger, file string, keys Keys) {
	for _, k := range keys {
		if k.ID != strings.TrimFunc(k.ID, invisible) || k.Secret != strings.TrimFunc(k.Secret, invisible) {
			log.Warn("leading or trailing white space is part of an access key", "file", file, "user", k.Profile)
		}
	}
}

func invisible(r rune) bool { return unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) }

// finish validates and stores the current profile.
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
	k.Principal = k.principal(p.account)
	k.Principal.Unlimited = true
	p.keys[k.ID] = *k
	return nil
}

// uncommented strips a line's comment, which starts the line or follows a space. Keys never contain spaces.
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
