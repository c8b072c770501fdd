package policy

import (
	"fmt"
	"slices"
	"strings"
)

// CheckSpelling refuses a new policy in which a Deny, or the NotAction of an Allow, has an action of a served service that
// exists neither here nor on AWS. It would protect nothing. A policy that is stored already is only reported.
func (d *Document) CheckSpelling() error {
	if d.session != nil {
		d = d.session
	}
	for i := range d.statements {
		text := d.statements[i].text
		if err := text.checkDeniedServices(); err != nil && text.Principal != nil {
			return err
		}
		withheld := text.withheldActions()
		if at := slices.IndexFunc(withheld, isMisspeltAction); at >= 0 {
			return iamError(fmt.Sprintf("The following action names are invalid: %q", withheld[at]))
		}
	}
	return nil
}

func isMisspeltAction(action string) bool {
	action = strings.ToLower(strings.Join(strings.FieldsFunc(action, isBlank), "")) // as in addUnpadded
	service, name, _ := strings.Cut(action, ":")
	p, err := readPattern(name, true, false)
	switch {
	case strings.ContainsAny(service, "*?"):
		return false
	case err != nil || len(p) == 0:
		return isServedService(service)
	case isServedService(service):
		return !serves(service, p[0].text.match) && !slices.ContainsFunc(awsActions[service], p[0].text.match)
	case isMistypedDynamoDB(action):
		return true
	}
	return slices.ContainsFunc(actionGroups, func(g actionGroup) bool {
		// Short names are one typo from those of other services, as sts is from sqs, so the action has to fit too.
		return isOneTypoFrom(service, g.service) && (len(g.service) > 3 || slices.Contains(g.actions, name))
	})
}

func isServedService(service string) bool { return serves(service, func(string) bool { return true }) }

// serves reports whether the name of one of a service's served actions matches.
func serves(service string, matches func(name string) bool) bool {
	return slices.ContainsFunc(actionGroups, func(g actionGroup) bool { return g.service == service && slices.ContainsFunc(g.actions, matches) })
}

// isOneTypoFrom reports whether a and b differ by at most one added, missing or wrong letter, or one swap of neighbors.
func isOneTypoFrom(a, b string) bool {
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return len(a) <= 1 && len(b) <= 1 || len(a) == 2 && len(b) == 2 && a[0] == b[1] && a[1] == b[0]
}

// hasForeignKey reports whether a condition key belongs to a service that is not served, and that is not misspelt: the
// statement names one of its actions, and it resembles no prefix of the keys that have values here.
func (s *statement) hasForeignKey(key unknownKeyError) bool {
	service := serviceOf(strings.ToLower(string(key)))
	resembles := func(g actionGroup) bool {
		return service == g.service || len(g.service) > 3 && isOneTypoFrom(service, g.service)
	}
	if !key.ofOtherService() || isMistypedDynamoDB(service) || slices.ContainsFunc(actionGroups, resembles) {
		return false
	}
	return slices.ContainsFunc(s.actions.list, func(p pattern) bool { return strings.HasPrefix(string(p[0].text), service+":") })
}
