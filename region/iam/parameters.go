package iam

import (
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/roundtabledb/roundtable/region/protocol/awsquery"
)

// paged are the parameters of every listing.
const paged = " Marker MaxItems "

// constraint limits a parameter as the IAM API reference does. Lengths are in characters.
type constraint struct {
	min, max int
	pattern  *regexp.Regexp
	// number makes min and max the bounds of an integer.
	number bool
}

func matching(least, most int, pattern string) constraint {
	return constraint{min: least, max: most, pattern: regexp.MustCompile(`^(?s:` + pattern + `)$`)}
}

func oneOf(words string) constraint { return matching(1, 64, strings.ReplaceAll(words, " ", "|")) }

var (
	nameConstraint     = matching(1, 64, `[\w+=,.@-]+`)
	pathConstraint     = matching(1, 512, `/|/[\x21-\x7E]+/`)
	documentConstraint = matching(1, maxBody, `[\t\n\r\x20-\xFF]+`)
)

var constraints = map[string]constraint{
	"UserName": nameConstraint, "NewUserName": nameConstraint, "RoleName": nameConstraint,
	"PolicyName": matching(1, 128, `[\w+=,.@-]+`),
	"Path":       pathConstraint, "NewPath": pathConstraint,
	"PathPrefix":     matching(1, 512, `/[\x21-\x7F]*`),
	"PolicyDocument": documentConstraint, "AssumeRolePolicyDocument": documentConstraint,
	"Description":     matching(0, 1000, `[\t\n\r\P{Cc}]*`),
	"PolicyArn":       matching(20, 2048, `arn:[^:]*:iam::[^:]*:policy/.+`),
	"PolicySourceArn": matching(20, 2048, `arn:[^:]*:iam::[^:]*:(user|role)/.+`),
	"ResourcePolicy":  documentConstraint,
	"VersionId":       matching(2, 64, `v[1-9][0-9]*(\.[A-Za-z0-9-]*)?`),
	// An imported key may have any ID.
	"AccessKeyId":        matching(1, 2048, `.+`),
	"Marker":             matching(1, 1024, `[\w-]+`),
	"ServiceName":        matching(1, 256, `.+`),
	"MaxItems":           {min: 1, max: 1000, number: true},
	"MaxSessionDuration": {min: 3600, max: 43200, number: true},
	"Status":             oneOf("Active Inactive"),
	"Scope":              oneOf("All AWS Local"),
	"PolicyUsageFilter":  oneOf("PermissionsPolicy PermissionsBoundary"),
	"EntityFilter":       oneOf("User Role Group LocalManagedPolicy AWSManagedPolicy"),
	"AssignmentStatus":   oneOf("Assigned Unassigned Any"),
	"OnlyAttached":       oneOf("true false"), "SetAsDefault": oneOf("true false"), "AllUsers": oneOf("true false"),
	// A list appears under its own name only if it is empty.
	"Tags": matching(0, 0, ``), "TagKeys": matching(0, 0, ``),
	"ActionNames": matching(0, 0, ``), "ResourceArns": matching(0, 0, ``), "ContextEntries": matching(0, 0, ``), "PolicyInputList": matching(0, 0, ``),
}

func (c constraint) violation(value string) string {
	n, err := strconv.Atoi(value)
	switch length := utf8.RuneCountInString(value); {
	case c.number && (err != nil || n < c.min || n > c.max):
		return fmt.Sprintf("have a value from %d to %d", c.min, c.max)
	case c.number:
	case length < c.min || length > c.max:
		return fmt.Sprintf("have a length from %d to %d", c.min, c.max)
	case !c.pattern.MatchString(value):
		return "satisfy regular expression pattern: " + strings.TrimSuffix(strings.TrimPrefix(c.pattern.String(), `^(?s:`), `)$`)
	}
	return ""
}

func violates(parameter, violation string) error {
	return awsquery.Invalid("1 validation error detected: Value at '%s' failed to satisfy constraint: Member must %s",
		strings.ToLower(parameter[:1])+parameter[1:], violation)
}

// validateParameters refuses a parameter that an action does not have, because ignoring one such as PermissionsBoundary
// would give more access than was asked for.
func validateParameters(form url.Values, parameters []string) error {
	known := map[string]bool{"Action": true, "Version": true}
	for _, parameter := range parameters {
		name, required := strings.CutSuffix(parameter, "!")
		listed := listedNames(form, name)
		for _, member := range append(listed, name) {
			known[member] = true
		}
		switch {
		case len(listed) > 0 && !form.Has(name):
		case !form.Has(name) && required:
			return violates(name, "not be null")
		case form.Has(name) && constraints[name].violation(form.Get(name)) != "":
			return violates(name, constraints[name].violation(form.Get(name)))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(form)) {
		switch {
		case !known[name]:
			return awsquery.Invalid("Roundtable does not support the parameter %.64s of %s", name, form.Get("Action"))
		case slices.ContainsFunc(form[name], func(v string) bool { return v != form.Get(name) }):
			return awsquery.Invalid("%s is given more than once", name)
		case !utf8.ValidString(form.Get(name)):
			return awsquery.Invalid("%s is not UTF-8", name)
		}
	}
	return nil
}

// listedNames returns the names under which a form has the members of a list, if the parameter is one.
func listedNames(form url.Values, parameter string) (names []string) {
	if parameter == "ContextEntries" {
		return contextEntryNames(form)
	}
	fields := map[string][]string{"Tags": {".Key", ".Value"}, "TagKeys": {""}, "ActionNames": {""}, "ResourceArns": {""}, "PolicyInputList": {""}}[parameter]
	if fields == nil {
		return nil
	}
	for i := range members(form, parameter, fields[0]) {
		for _, field := range fields {
			names = append(names, memberName(parameter, i, field))
		}
	}
	return names
}

func memberName(list string, i int, field string) string {
	return list + ".member." + strconv.Itoa(i+1) + field
}

// members returns one field of each member of a list.
func members(form url.Values, list, field string) (values []string) {
	for i := 0; form.Has(memberName(list, i, field)); i++ {
		values = append(values, form.Get(memberName(list, i, field)))
	}
	return values
}
