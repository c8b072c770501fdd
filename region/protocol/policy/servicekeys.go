package policy

import (
	"errors"
	"strings"
)

// This file has the condition keys of services that are served in part. They are listed so that a misspelt one is
// an error.

// keySet has keys in lower case. One that ends in a slash or a colon is followed by a name.
type keySet map[string]bool

func (set keySet) has(key string) bool {
	service, rest, _ := strings.Cut(key, ":")
	end := strings.IndexAny(rest, "/:")
	if end < 0 {
		return set[key]
	}
	return end+1 < len(rest) && set[key[:len(service)+1+end+1]]
}

var (
	// absentServiceKeys are omitted by AWS from a direct call of any action that is served here.
	absentServiceKeys keySet = setOf(`
		aws:signinsessionarn codebuild:buildarn codebuild:projectarn
		cloudwatch:alarmactions cloudwatch:requestinsightruleloggroups cloudwatch:requestmanagedresourcearns
		dynamodb:fisactionid dynamodb:fistargetarns kinesis:fisactionid kinesis:fisinjectpercentage kinesis:fistargetarns
		iam:delegationduration iam:delegationrequestowner iam:fido-certification iam:fido-fips-140-2-certification
		iam:fido-fips-140-3-certification iam:notificationchannel iam:templatearn
		kms:bypasspolicylockoutsafetycheck kms:datakeypairspec kms:encryptionalgorithm kms:encryptioncontext:
		kms:encryptioncontextkeys kms:expirationmodel kms:grantconstrainttype kms:granteeprincipal kms:grantisforawsresource
		kms:grantoperations kms:keyagreementalgorithm kms:macalgorithm kms:messagetype kms:primaryregion
		kms:recipientattestation: kms:reencryptonsamekey kms:replicaregion kms:retiringprincipal kms:rotationperiodindays
		kms:schedulekeydeletionpendingwindowindays kms:signingalgorithm kms:validto kms:viaservice kms:wrappingalgorithm
		kms:wrappingkeyspec
		lambda:codesigningconfigarn lambda:eventsourcetoken lambda:functionurlauthtype lambda:layer lambda:principal
		lambda:securitygroupids lambda:subnetids lambda:vpcids
		organizations:policytype organizations:serviceprincipal organizations:transferdirection organizations:transfertype
		sts:awsservicename sts:identitytokenaudience sts:requestcontext/ sts:requestcontextproviders sts:signingalgorithm
		sts:sourceidentity sts:taskpolicyarn sts:transitivetagkeys`)
	// unknownServiceKeys may have a value on AWS for an action of their service, but none that is known here.
	unknownServiceKeys keySet = setOf(`
		cloudwatch:namespace lambda:invokedviafunctionurl sts:durationseconds
		kms:customermasterkeyspec kms:customermasterkeyusage kms:keyorigin kms:keyspec kms:keyusage kms:multiregion
		kms:multiregionkeytype kms:requestalias kms:resourcealiases
		s3:accessgrantscope s3:accessgrantsinstancearn s3:accessgrantslocationscope s3:accesspointnetworkorigin
		s3:accesspointtag/ s3:authtype s3:buckettag/ s3:dataaccesspointaccount s3:dataaccesspointarn s3:delimiter
		s3:destinationregion s3:existingjoboperation s3:existingjobpriority s3:existingobjecttag/ s3:if-match s3:if-none-match
		s3:inventoryaccessibleoptionalfields s3:isreplicationpauserequest s3:jobsuspendedcause s3:locationconstraint s3:max-keys
		s3:object-lock-legal-hold s3:object-lock-mode s3:object-lock-remaining-retention-days s3:object-lock-retain-until-date
		s3:objectcreationoperation s3:requestjoboperation s3:requestjobpriority s3:requestobjecttag/ s3:requestobjecttagkeys
		s3:signatureage s3:signatureversion s3:tlsversion s3:versionid s3:x-amz-acl s3:x-amz-bucket-namespace
		s3:x-amz-content-sha256 s3:x-amz-copy-source s3:x-amz-grant-full-control s3:x-amz-grant-read s3:x-amz-grant-read-acp
		s3:x-amz-grant-write s3:x-amz-grant-write-acp s3:x-amz-metadata-directive s3:x-amz-object-ownership
		s3:x-amz-server-side-encryption s3:x-amz-server-side-encryption-aws-kms-key-id
		s3:x-amz-server-side-encryption-customer-algorithm s3:x-amz-storage-class s3:x-amz-website-redirect-location`)
	// accountServiceKeys are the account of the caller or the resource, which are the same.
	accountServiceKeys keySet = setOf("kms:calleraccount s3:resourceaccount")
)

func isServiceKey(key string) bool {
	return absentServiceKeys.has(key) || unknownServiceKeys.has(key) || accountServiceKeys.has(key)
}

// readKey is the function readKey for the key of a condition, which may also be a service's. In a statement that no
// request can match, another service's key stays unknown: the statement is then ignored, at any cluster version.
func (s *statement) readKey(name string) (key string, foreign bool, err error) {
	key, err = readKey(name)
	unknown, ok := errors.AsType[unknownKeyError](err)
	if !ok || unknown.ofOtherService() && !s.isServed() {
		return key, false, err
	}
	key = strings.ToLower(name)
	if !isServiceKey(key) && !s.hasForeignKey(unknown) {
		return "", false, err
	}
	s.usesServiceKeys = true
	return key, !isServiceKey(key), nil
}

// serviceValues returns the values of a key for which isServiceKey is true.
func (r *Request) serviceValues(key string) ([]string, error) {
	switch {
	case absentServiceKeys.has(key) || serviceOf(key) != serviceOf(r.Action):
		return nil, nil
	case accountServiceKeys.has(key):
		return []string{r.Caller.Account()}, nil
	}
	return nil, ErrUnknownValue
}
