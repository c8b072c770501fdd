package policy

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// The condition keys of the IAM API, in lower case. A tag's key follows the prefix.
const (
	IAMPolicyARN         = "iam:policyarn"
	IAMResourceTagPrefix = "iam:resourcetag/"
)

// absentIAMKeys are IAM's keys for features that do not exist here.
var absentIAMKeys = setOf(`iam:associatedresourcearn iam:awsservicename iam:organizationspolicyid iam:passedtoservice
	iam:permissionsboundary iam:registersecuritykey iam:servicespecificcredentialagedays iam:servicespecificcredentialservicename`)

func isIAMKey(key string) bool {
	return key == IAMPolicyARN || absentIAMKeys[key] || strings.HasPrefix(key, IAMResourceTagPrefix) && key != IAMResourceTagPrefix
}

var iamGroups = []actionGroup{
	{"iam", strings.Fields(`createuser getuser updateuser deleteuser taguser untaguser listusertags
		putuserpolicy getuserpolicy deleteuserpolicy listuserpolicies attachuserpolicy detachuserpolicy listattacheduserpolicies
		createaccesskey updateaccesskey deleteaccesskey listaccesskeys listgroupsforuser listmfadevices listsshpublickeys
		listsigningcertificates listservicespecificcredentials getloginprofile deleteloginprofile getaccesskeylastused`), []string{"user/*"}},
	{"iam", strings.Fields(`createrole getrole updaterole updateroledescription updateassumerolepolicy deleterole tagrole untagrole listroletags
		putrolepolicy getrolepolicy deleterolepolicy listrolepolicies attachrolepolicy detachrolepolicy listattachedrolepolicies
		listinstanceprofilesforrole`), []string{"role/*"}},
	{"iam", strings.Fields(`createpolicy getpolicy deletepolicy tagpolicy untagpolicy listpolicytags listentitiesforpolicy
		createpolicyversion getpolicyversion deletepolicyversion listpolicyversions setdefaultpolicyversion`), []string{"policy/*"}},
	{"iam", []string{"simulateprincipalpolicy"}, []string{"user/*", "role/*"}},
	{"iam", strings.Fields("listusers listroles listpolicies listgroups listvirtualmfadevices"), []string{noResource}},
}

// IAMActions returns the actions of the IAM API that are served, in lower case and without their prefix.
func IAMActions() (all []string) {
	for _, g := range iamGroups {
		all = append(all, g.actions...)
	}
	return all
}

// MayChangeIdentities reports whether an Allow statement covers an action that changes users, roles, policies or keys.
func (d *Document) MayChangeIdentities() bool {
	return slices.ContainsFunc(IAMActions(), func(action string) bool {
		reads := strings.HasPrefix(action, "get") || strings.HasPrefix(action, "list") || strings.HasPrefix(action, "simulate")
		return !reads && d.MayAllow("iam:"+action)
	})
}

// servicePrefix marks the principal of an AWS service. It matches nobody, since no service calls here.
const servicePrefix = "service:"

func isService(name string) bool { return strings.HasPrefix(name, servicePrefix) }

// ContextKey returns the form in which Simulate looks up a condition key. It refuses a key whose value the
// evaluator derives itself, because a given one would be ignored.
func ContextKey(name string) (string, error) {
	key, err := readKey(name)
	if err == nil && (isOtherKey(key) && !headerKeys[key] || isClaim(key)) {
		err = fmt.Errorf("the value of %s follows from the caller and the request, and cannot be set", name)
	}
	return key, err
}

// Simulate decides a request by its caller's policies and by a resource policy, which may be nil. context has the values
// of the condition keys. missing lists, in order, the keys that it lacks and that a statement about the request uses.
func Simulate(r Request, resource *Document, context map[string][]string) (_ Decision, missing []string, _ error) {
	var ofResource []*Document
	if resource != nil {
		ofResource = []*Document{resource}
	}
	r.Values = func(key string) ([]string, error) { return context[key], nil }
	own, ownErr := Decide(r.Caller.Policies, &r)
	other, err := Decide(ofResource, &r)
	for _, d := range slices.Concat(r.Caller.Policies, ofResource) {
		for _, s := range d.statements {
			missing = append(missing, s.missingKeys(r, context)...)
		}
	}
	decision := max(own, other)
	if r.Foreign && decision == Allowed && own != other {
		decision = Unmentioned
	}
	slices.Sort(missing)
	return decision, slices.Compact(missing), errors.Join(ownErr, err)
}

// missingKeys tests every condition, unlike applies. It spells the keys of conditions as the statement does.
func (s statement) missingKeys(r Request, context map[string][]string) (missing []string) {
	r.Values = func(key string) ([]string, error) {
		if _, given := context[key]; !given && !slices.Contains(missing, key) {
			missing = append(missing, key)
		}
		return context[key], nil
	}
	conditions := s.conditions
	s.conditions = nil
	if applies, _ := s.applies(&r); !applies { // Decide reports any error that matters
		return missing
	}
	for i := range conditions {
		_, _ = conditions[i].holds(&r, s.allow)
	}
	for _, byKey := range s.text.Condition {
		for name := range byKey {
			if key, _ := readKey(name); slices.Contains(missing, key) {
				missing[slices.Index(missing, key)] = name
			}
		}
	}
	return missing
}
