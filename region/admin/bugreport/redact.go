package bugreport

import (
	"bytes"
	"encoding/json"
	"io"
	"regexp"
	"strconv"
	"strings"
	"sync"
)

const redacted = "[redacted]"

// redactor removes secrets and item data from text, and keeps the words around them. It knows the
// secrets of the process, and the forms in which errors quote data. It is not safe for concurrent use.
type redactor struct {
	secrets *strings.Replacer
	// done caches results, because logs, labels and the status repeat themselves.
	done map[string]string
}

const maxCached = 4096

func newRedactor(settings, secretSettings map[string][]string, environment []string) *redactor {
	var pairs []string
	for _, secret := range knownSecrets(settings, secretSettings, environment) {
		pairs = append(pairs, secret, redacted)
	}
	return &redactor{strings.NewReplacer(pairs...), map[string]string{}}
}

// commonCause matches the end of a text, and before it any cause that cannot be data.
const commonCause = `(: (?:context (?:deadline exceeded|canceled)|permission denied|no such file or directory|input/output error|` +
	`no space left on device|connection (?:refused|reset by peer)|i/o timeout|(?:unexpected )?EOF))?$`

// rules replace a match, but for its first and second group. Where data may contain its own
// delimiter, a match extends to the last one.
var rules = sync.OnceValue(func() (all []*regexp.Regexp) {
	for _, pattern := range []string{
		`(?s)-----BEGIN .*`,
		// The credentials and the query of any URL, and the path of a webhook.
		`(://)[^\s"]*(@)`,
		`[\w.-]+:[^\s"/]+()(@)`,
		`(://[^\s"?#]*[?#])[^\s"]*[^\s":,]`,
		`(https?://[^\s"/]+/)[^\s"]*[^\s":,]`,
		// Text in single quotes.
		`(?s)((?:^|[\s(=:\[])')(?:.*(')|.*)`,
		// Whatever follows a label, such as "numeric value: " or PostgreSQL's "(pk)=(".
		`(?is)((?:^|[^a-z])(?:key|value|item|body)(?:: |=)|\)=\().*?` + commonCause,
		`(?is)((?:password|secret|token|authorization|signature|credential)(?:: |=)).*?` + commonCause,
		`(\b(?:Bearer|Basic) )[^\s"]+`,
		// Access keys and JSON Web Tokens.
		`\b(?:AKIA|ASIA)[A-Z0-9]{12,}|\beyJ[\w-]+\.[\w.-]+`,
		// Bytes as %x, %v and hex.Dump print them. A uint64 has at most 20 digits.
		`[[:xdigit:]]{21,}|\[(?:\d{1,3} ){7,}\d{0,3}\]?|(?s:\b0{8}  [[:xdigit:]]{2} .*)`,
		// A key can be guessed from its hash.
		`(\b(?:hash|key) )[[:xdigit:]]{8,}\b`,
	} {
		all = append(all, regexp.MustCompile(pattern))
	}
	return all
})

var (
	// structure matches JSON and the members of a set, whose quotes may be unbalanced.
	structure = regexp.MustCompile(`(?s)\{\s*\\*"(?:.*\}|.*)|\[\\*"(?:.*"\]|.*)`)
	quotation = regexp.MustCompile(`(?s)(\w+ (?:= )?)?("(?:[^"\\]|\\.)*"?)`)
	// beforeName matches the words after which a quotation is a name, a URL or gRPC's nested error.
	beforeName = regexp.MustCompile(`^(table|index|region|node|zone|cluster|column|constraint|schema|section|desc =|Get|Head|Post|Put|Delete) $`)
	command    = regexp.MustCompile(`^roundtable [\w -]+$`)

	secretField = regexp.MustCompile(`(?i)(key|hash|item|value|body|secret|password|token|headers?)$`)
	arguments   = regexp.MustCompile(`(?m)\(\{*0x.*\)$`)
)

func (r *redactor) text(s string) string {
	if result, ok := r.done[s]; ok {
		return result
	}
	// Quotations come first, because a rule may remove one of their delimiters.
	result := redactQuotations(structure.ReplaceAllString(r.secrets.Replace(s), redacted))
	for _, rule := range rules() {
		result = rule.ReplaceAllString(result, "${1}"+redacted+"${2}")
	}
	if len(r.done) < maxCached {
		r.done[s] = result
	}
	return result
}

func redactQuotations(s string) string {
	return quotation.ReplaceAllStringFunc(s, func(match string) string {
		at := strings.IndexByte(match, '"')
		inner, err := strconv.Unquote(match[at:])
		if err != nil || !beforeName.MatchString(match[:at]) && !command.MatchString(inner) {
			inner = redacted
		}
		return match[:at] + strconv.Quote(redactQuotations(inner))
	})
}

// field redacts a field of a log line or of a JSON object.
func (r *redactor) field(name, text string) string {
	switch {
	case secretField.MatchString(name):
		return redacted
	case name == "stack":
		return arguments.ReplaceAllString(text, "(...)")
	case name == "trace_id", name == "version", name == "store", name == "tableId", name == "table_id": // may be hexadecimal
		return text
	}
	return r.text(text)
}

// writeJSON redacts every string in the JSON form of v.
func (r *redactor) writeJSON(w io.Writer, v any) error {
	encoded, err := json.Marshal(v)
	if err != nil {
		return err
	}
	dec := json.NewDecoder(bytes.NewReader(encoded))
	dec.UseNumber()
	var tree any
	if err := dec.Decode(&tree); err != nil {
		return err
	}
	return writeJSON(w, r.tree("", tree))
}

func (r *redactor) tree(name string, v any) any {
	switch v := v.(type) {
	case string:
		return r.field(name, v)
	case []any:
		for i := range v {
			v[i] = r.tree(name, v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = r.tree(key, v[key])
		}
	}
	return v
}
