package policy

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
)

// iamError is an error in IAM's words.
type iamError string

func (e iamError) Error() string { return string(e) }

var (
	streamActions = strings.Fields("describestream getrecords getsharditerator")
	streamARN     = regexp.MustCompile(`^arn:[^:]*:dynamodb:[^:]*:[^:]*:(table/[^/]*/stream/.*)$`)
)

// Validate checks a policy that is about to be attached to a table, or to a stream. It is stricter
// than ParseResource, which must read whatever was once stored, and uses IAM's messages where they
// are known.
func Validate(text string, ofStream bool) error {
	if !jsontext.Value(text).IsValid(jsontext.AllowDuplicateNames(true)) {
		return iamError("This policy contains invalid Json")
	}
	var d documentText
	if err := Unmarshal([]byte(text), &d); err != nil {
		return err
	}
	if d.Statement == nil {
		return iamError("Missing required field Statement")
	}
	if len(d.Statement) == 0 {
		return iamError("Could not parse the policy: Statement is empty!")
	}
	for i := range d.Statement {
		s := &d.Statement[i]
		if field := s.missingField(); field != "" {
			return iamError("Missing required field " + field)
		}
		if err := s.checkDeniedServices(); err != nil {
			return err
		}
		if err := s.checkNoStream(); err != nil && !ofStream {
			return err
		}
	}
	compiled, err := d.compile(ofResource)
	if err != nil {
		return err
	}
	return compiled.CheckSpelling()
}

// ParseNew is Parse for an identity-based policy that is about to be stored. It also refuses likely mistakes.
func ParseNew(text string) (*Document, error) {
	d, err := Parse([]byte(text))
	if err != nil {
		return nil, err
	}
	names := map[string]bool{}
	for _, s := range d.statements {
		if sid := s.text.Sid; sid != "" && names[sid] {
			return nil, iamError("Statement IDs (SID) in a single policy must be unique.")
		}
		names[s.text.Sid] = true
	}
	return d, d.CheckSpelling()
}

// withheldActions returns the actions whose misspelling would widen access.
func (t *statementText) withheldActions() []string {
	if normalEffect(t.Effect) == "Deny" {
		return t.Action
	}
	return t.NotAction
}

// isMistypedDynamoDB is narrower than checkDeniedServices, because an identity-based policy may be about any service.
func isMistypedDynamoDB(action string) bool {
	service, _, _ := strings.Cut(strings.ToLower(action), ":")
	service = strings.TrimSpace(service)
	return service != "dynamodb" && !strings.ContainsAny(service, "*?") && (strings.HasPrefix(service, "dyn") || strings.HasSuffix(service, "modb"))
}

func (t *statementText) missingField() string {
	switch {
	case t.Effect == "":
		return "Effect"
	case t.Principal == nil:
		return "Principal"
	case len(t.Action)+len(t.NotAction) == 0:
		return "Action"
	case len(t.Resource)+len(t.NotResource) == 0:
		return "Resource"
	}
	return ""
}

// checkDeniedServices refuses to withhold a DynamoDB action under an unknown service. It is a typing
// mistake that would protect nothing.
func (t *statementText) checkDeniedServices() error {
	for _, action := range t.withheldActions() {
		service, name, _ := strings.Cut(strings.ToLower(action), ":")
		known := strings.ContainsAny(service, "*?") || slices.ContainsFunc(actionGroups, func(g actionGroup) bool { return g.service == service })
		if !known && slices.Contains(actions, name) {
			return iamError("The following action names are invalid: " + strconv.Quote(action))
		}
	}
	return nil
}

// checkNoStream refuses a statement that names a stream or its actions. A table's policy does not
// apply to its streams, so a Deny there would silently protect nothing.
func (t *statementText) checkNoStream() error {
	var invalid []string
	for _, action := range t.Action {
		if name, ok := strings.CutPrefix(strings.ToLower(action), "dynamodb:"); ok && slices.Contains(streamActions, name) {
			invalid = append(invalid, strconv.Quote(action))
		}
	}
	if len(invalid) > 0 {
		return iamError("The following action names are invalid: " + strings.Join(invalid, ", "))
	}
	for _, arn := range t.Resource {
		if m := streamARN.FindStringSubmatch(arn); m != nil {
			return iamError(fmt.Sprintf("The relative-id %q is invalid for ARN %q", m[1], arn))
		}
	}
	return nil
}
