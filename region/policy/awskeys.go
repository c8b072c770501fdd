package policy

import (
	"fmt"
	"slices"
	"strings"
)

// This file lets policies that were written for AWS load unchanged.

// absentKeys are AWS's global condition keys for things that do not exist here, such as organizations, VPCs
// and MFA, or that are not recorded. No request has a value for them.
var absentKeys = setOf(`
	aws:assumedroot aws:calledvia aws:calledviaawsmcp aws:calledviafirst aws:calledvialast aws:chatbotsourcearn
	aws:ec2instancesourceprivateipv4 aws:ec2instancesourcevpc aws:federatedprovider aws:ismcpserviceaction
	aws:multifactorauthage aws:multifactorauthpresent aws:principalorgid aws:principalorgmasteraccountid
	aws:principalorgpaths aws:principalservicename aws:principalservicenameslist aws:referer aws:resourceorgid
	aws:resourceorgpaths aws:sourceaccount aws:sourcearn aws:sourceidentity aws:sourceorgid aws:sourceorgpaths
	aws:sourceowner aws:sourcevpc aws:sourcevpcarn aws:sourcevpce aws:tokenissuetime aws:useragent
	aws:viaawsmcpservice aws:vpceaccount aws:vpceorgid aws:vpceorgpaths aws:vpcsourceip
	ec2:roledelivery ec2:sourceinstancearn glue:credentialissuingservice glue:roleassumedby identitystore:userid
	lambda:sourcefunctionarn ssm:sourceinstancearn`)

// impliedKeys are in every signed request on AWS, and policies rely on that. If aws:ViaAWSService were absent,
// for example, the usual Deny of other IP addresses would never apply.
var impliedKeys = setOf("aws:principalisawsservice aws:principaltype aws:resourceaccount aws:userid aws:viaawsservice")

func setOf(words string) map[string]bool {
	set := map[string]bool{}
	for word := range strings.FieldsSeq(words) {
		set[word] = true
	}
	return set
}

// isOtherKey reports whether a key is one of the two kinds above.
func isOtherKey(key string) bool { return absentKeys[key] || impliedKeys[key] }

// otherValues returns the values of a key for which isOtherKey is true.
func (r *Request) otherValues(key string) ([]string, error) {
	switch {
	case absentKeys[key]:
		return nil, nil
	case key == "aws:principalisawsservice", key == "aws:viaawsservice":
		return []string{"false"}, nil
	case r.Caller == nil: // the policy is being examined without a request
		return r.Values(key)
	case r.Caller.Account() == "": // a web identity
		return nil, nil
	case key == "aws:userid":
		return []string{r.Caller.UserID()}, nil
	case key == "aws:principaltype" && r.Caller.Role != "":
		return []string{"AssumedRole"}, nil
	case key == "aws:principaltype":
		return []string{"User"}, nil
	}
	if parts := strings.SplitN(r.Resource, ":", 6); len(parts) == 6 && parts[4] != "" {
		return parts[4:5], nil
	}
	return []string{r.Caller.Account()}, nil // a bucket, or "*"
}

// unknownKeyError is the error for a condition key that this package does not know.
type unknownKeyError string

func (e unknownKeyError) Error() string {
	return fmt.Sprintf("the condition key %q is not known", string(e))
}

// ofOtherService reports whether the key may belong to a service of AWS that is not served. All global keys
// and those of DynamoDB are known, so any other with those prefixes is misspelt.
func (e unknownKeyError) ofOtherService() bool {
	service, name, _ := strings.Cut(strings.ToLower(string(e)), ":")
	return name != "" && service != "aws" && service != "dynamodb"
}

// isServed reports whether a request can have one of the statement's actions. It errs towards true.
func (s *statement) isServed() bool {
	return s.actions.not || s.actions.mayMatch("dynamodb:*") || s.actions.mayMatch("roundtable:*") ||
		slices.ContainsFunc(actionGroups, func(g actionGroup) bool {
			return slices.ContainsFunc(g.actions, func(a string) bool { return s.covers(g.service + ":" + a) })
		})
}
