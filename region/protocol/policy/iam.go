package policy

import (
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
		listsigningcertificates listservicespecificcredentials getloginprofile deleteloginprofile`), []string{"user/*"}},
	{"iam", strings.Fields(`createrole getrole updaterole updateroledescription updateassumerolepolicy deleterole tagrole untagrole listroletags
		putrolepolicy getrolepolicy deleterolepolicy listrolepolicies attachrolepolicy detachrolepolicy listattachedrolepolicies
		listinstanceprofilesforrole`), []string{"role/*"}},
	{"iam", strings.Fields(`createpolicy getpolicy deletepolicy tagpolicy untagpolicy listpolicytags listentitiesforpolicy
		createpolicyversion getpolicyversion deletepolicyversion listpolicyversions setdefaultpolicyversion`), []string{"policy/*"}},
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
		return !strings.HasPrefix(action, "get") && !strings.HasPrefix(action, "list") && d.MayAllow("iam:"+action)
	})
}

// servicePrefix marks the principal of an AWS service. It matches nobody, since no service calls here.
const servicePrefix = "service:"

func isService(name string) bool { return strings.HasPrefix(name, servicePrefix) }
