package policy

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/region/protocol/arn"
)

// This file lets policies that were written for AWS load unchanged.

// absentKeys are the global condition keys that AWS also omits from a direct call that has passed no VPC endpoint, by
// an account outside an organization, with credentials that no AWS service has delivered and that have neither MFA nor
// a source identity. Every request here is such a call.
var absentKeys = setOf(`
	aws:assumedroot aws:calledviaawsmcp aws:chatbotsourcearn aws:ec2instancesourceprivateipv4 aws:ec2instancesourcevpc
	aws:multifactorauthage aws:principalorgid aws:principalorgmasteraccountid
	aws:principalorgpaths aws:principalservicename aws:principalservicenameslist aws:resourceorgid
	aws:resourceorgpaths aws:sourceaccount aws:sourcearn aws:sourceidentity aws:sourceorgid aws:sourceorgpaths
	aws:sourceowner aws:sourcevpc aws:sourcevpcarn aws:sourcevpce aws:vpceaccount aws:vpceorgid aws:vpceorgpaths aws:vpcsourceip
	ec2:roledelivery ec2:sourceinstancearn glue:credentialissuingservice glue:roleassumedby identitystore:userid
	lambda:sourcefunctionarn ssm:sourceinstancearn`)

const (
	tokenIssueTime    = "aws:tokenissuetime"
	mfaPresent        = "aws:multifactorauthpresent"
	federatedProvider = "aws:federatedprovider"
	viaService        = "aws:viaawsservice"
)

var (
	// sessionKeys describe a role session. AWS omits them for a long-term key.
	sessionKeys = setOf(tokenIssueTime + " " + mfaPresent + " " + federatedProvider)
	// calledViaKeys name the service that makes a request with its caller's credentials.
	calledViaKeys = setOf("aws:calledvia aws:calledviafirst aws:calledvialast")
	// mcpKeys say whether one of AWS's MCP servers is involved.
	mcpKeys = setOf("aws:ismcpserviceaction aws:viaawsmcpservice")
	// headerKeys come from Request.Values.
	headerKeys = setOf("aws:referer aws:useragent")
	// impliedKeys are in every signed request on AWS, and policies rely on that. If aws:ViaAWSService were absent,
	// for example, the usual Deny of other IP addresses would never apply.
	impliedKeys = setOf("aws:principalisawsservice aws:principaltype aws:resourceaccount aws:userid " + viaService)
	// builtInProviders are the identity providers that aws:FederatedProvider gives by name, and not by ARN.
	builtInProviders = setOf("accounts.google.com cognito-identity.amazonaws.com graph.facebook.com www.amazon.com")
)

func setOf(words string) map[string]bool {
	set := map[string]bool{}
	for word := range strings.FieldsSeq(words) {
		set[word] = true
	}
	return set
}

// isOtherKey reports whether a key is one of the kinds above.
func isOtherKey(key string) bool {
	return absentKeys[key] || sessionKeys[key] || calledViaKeys[key] || mcpKeys[key] || headerKeys[key] || impliedKeys[key]
}

// isForwarded reports whether DynamoDB on AWS calls a service with its caller's credentials, as it does for an export.
func isForwarded(service string) bool { return service == "s3" || service == "kinesis" }

func serviceOf(actionOrKey string) string {
	service, _, _ := strings.Cut(actionOrKey, ":")
	return service
}

// alternatives returns the lists of values that AWS might have for a key, or nil if there is no doubt. A Deny applies
// if it does with any of them, and an Allow only if it does with all.
func (r *Request) alternatives(key string) [][]string {
	switch p := r.Caller; {
	case p == nil:
	case key == tokenIssueTime && !p.EarliestIssue.Equal(p.LatestIssue):
		return [][]string{timeValue(p.EarliestIssue), timeValue(p.LatestIssue)}
	case mcpKeys[key], key == mfaPresent && p.Role != "" && (p.Provider != "" || p.UnknownClaims):
		return [][]string{nil, {"false"}} // AWS's documentation says both
	case !isForwarded(serviceOf(r.Action)):
	case key == viaService:
		return [][]string{{"false"}, {"true"}}
	case calledViaKeys[key]:
		return [][]string{nil, {"dynamodb.amazonaws.com"}}
	}
	return nil
}

func timeValue(t time.Time) []string { return []string{t.UTC().Format("2006-01-02T15:04:05.000Z")} }

// epochSeconds returns a time as a number.
func epochSeconds(value string) string {
	t, err := readTime(value)
	if err != nil {
		return value
	}
	return strconv.FormatInt(t.Unix(), 10)
}

// otherValues returns the values of a key for which isOtherKey is true.
func (r *Request) otherValues(key string) ([]string, error) {
	switch p := r.Caller; {
	case absentKeys[key]:
		return nil, nil
	case p == nil, headerKeys[key]: // without a caller, the policy is being examined without a request
		return r.Values(key)
	case r.alternatives(key) != nil:
		return nil, ErrUnknownValue
	case calledViaKeys[key]:
		return nil, nil
	case sessionKeys[key]:
		return p.sessionValues(key)
	case key == "aws:principalisawsservice", key == viaService:
		return []string{"false"}, nil
	case key == "aws:resourceaccount":
		return []string{r.resourceAccount()}, nil
	case p.Account() == "": // AWS does not document the values for a web identity that has no session yet
		return nil, ErrUnknownValue
	case key == "aws:userid":
		return []string{p.UserID()}, nil
	case p.Role != "":
		return []string{"AssumedRole"}, nil
	}
	return []string{"User"}, nil
}

func (r *Request) resourceAccount() string {
	if parts := strings.SplitN(r.Resource, ":", 6); len(parts) == 6 && parts[4] != "" {
		return parts[4]
	}
	return r.Caller.Account() // a bucket, or "*"
}

// sessionValues returns the values of one of the sessionKeys.
func (p *Principal) sessionValues(key string) ([]string, error) {
	switch {
	case key == federatedProvider:
		return p.federatedProvider()
	case p.Role == "":
		return nil, nil
	case key == mfaPresent:
		return []string{"false"}, nil
	}
	return timeValue(p.EarliestIssue), nil
}

// federatedProvider also has a value in the request that starts the session.
func (p *Principal) federatedProvider() ([]string, error) {
	switch {
	case p.UnknownClaims:
		return nil, ErrUnknownValue
	case p.Provider == "" || p.Chained:
		return nil, nil
	case builtInProviders[p.Provider]:
		return []string{p.Provider}, nil
	}
	return []string{arn.IAM(accountOf(p.ARN), "oidc-provider/"+p.Provider)}, nil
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
