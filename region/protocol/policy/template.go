package policy

import (
	"slices"
	"strings"
)

// A template describes all ARNs of one resource type: # is any text without a colon or slash, * is
// any text, and ? is any one character. These are the parts after the account number.
const (
	tableTemplate  = "table/#"
	indexTemplate  = "table/#/index/#"
	streamTemplate = "table/#/stream/#:??:#"
)

// noResource is the template of actions without resource types. Their requests are about "*".
const noResource = "no resource"

// actionGroup is a set of actions, in lower case, that apply to the same resource types.
type actionGroup struct {
	service            string
	actions, templates []string
}

var actionGroups = append(groupActions(), iamGroups...)

func groupActions() []actionGroup {
	items := strings.Fields("getitem putitem updateitem deleteitem conditioncheckitem batchgetitem batchwriteitem partiqlinsert partiqlupdate partiqldelete")
	queries := strings.Fields("query scan partiqlselect")
	grouped := slices.Concat(items, queries, streamActions)
	others := slices.DeleteFunc(slices.Clone(actions), func(a string) bool { return slices.Contains(grouped, a) })
	return []actionGroup{
		{"dynamodb", items, []string{tableTemplate}},
		{"dynamodb", queries, []string{tableTemplate, indexTemplate}},
		{"dynamodb", streamActions, []string{streamTemplate}},
		{"dynamodb", others, []string{"?", tableTemplate, streamTemplate, "table/#/#/#", "global-table/#", "bulk-operation/#"}},
		{"application-autoscaling", strings.Fields(`registerscalabletarget deregisterscalabletarget putscalingpolicy deletescalingpolicy
			putscheduledaction deletescheduledaction tagresource untagresource listtagsforresource`), []string{"scalable-target/#"}},
		{"application-autoscaling", strings.Fields(`describescalabletargets describescalingpolicies describescheduledactions
			describescalingactivities getpredictivescalingforecast`), []string{noResource}},
		{"cloudwatch", strings.Fields("listmetrics getmetricdata getmetricstatistics"), []string{noResource}},
		{"cloudwatch", strings.Fields("getinsightrulereport describeinsightrules"), []string{"insight-rule/*"}},
		{"lambda", strings.Fields("createeventsourcemapping listeventsourcemappings"), []string{noResource}},
		{"lambda", strings.Fields(`geteventsourcemapping updateeventsourcemapping deleteeventsourcemapping
			listtags tagresource untagresource`), []string{"event-source-mapping:#"}},
		{"lambda", []string{"invokefunction"}, []string{"function:#", "function:#:#"}},
		{"kinesis", []string{"putrecords", "describestream"}, []string{"stream/#"}},
		{"kinesis", []string{"liststreams"}, []string{noResource}},
		{"kms", []string{"describekey"}, []string{"key/#"}},
		{"organizations", strings.Fields("createaccount describecreateaccountstatus listaccounts describeorganization"), []string{noResource}},
		{"organizations", strings.Fields(`describeaccount closeaccount removeaccountfromorganization listparents
			listtagsforresource tagresource untagresource`), []string{"account/#/#"}},
		{"s3", []string{"listbucket"}, []string{"#"}},
		{"s3", []string{"getobject", "putobject"}, []string{"#/*"}},
		{"sts", []string{"assumerole", "assumerolewithwebidentity"}, []string{"role/*"}},
		{"roundtable", strings.Fields("drainnode removenode keepnode checknodestop profile"), []string{"node/#"}},
		{"roundtable", strings.Fields("listjobs canceljob restoreregion describerecovery recoverstrongtables listregions verifydata keepcopy"), []string{"cluster"}},
		{"roundtable", strings.Fields("getstatus getmetrics listevents getnodemetrics listslowrequests createbugreport checkproduction"), []string{"cluster"}},
		{"roundtable", strings.Fields("evacuateregion resumeregion takeoverregion"), []string{"cluster"}},
		{"roundtable", strings.Fields("evacuateregion resumeregion readwatermarks"), []string{tableTemplate}},
		{"roundtable", strings.Fields("describeupgrade holdupgrade finalizeupgrade"), []string{"cluster"}},
		{"roundtable", strings.Fields("describebackgroundshare updatebackgroundshare"), []string{"cluster"}},
		{"roundtable", strings.Fields("describeidentitystore updateidentitystore importidentities"), []string{"cluster"}},
		{"roundtable", strings.Fields("listaccounts createaccount updateaccount closeaccount accessmemberaccounts"), []string{"cluster"}},
		{"roundtable", []string{"getusage"}, []string{"cluster"}},
		{"roundtable", strings.Fields("describemove confirmmove listbackupplans putbackupplan deletebackupplan"), []string{"cluster"}},
		{"roundtable", strings.Fields("linkregion unlinkregion"), []string{"link/#"}},
		{"roundtable", strings.Fields("createtrigger listtriggers describetrigger updatetrigger deletetrigger listintegrations"), []string{"cluster"}},
		{"roundtable", strings.Fields("createintegration describeintegration updateintegration deleteintegration"), []string{"integration/#"}},
		{"roundtable", []string{"listkafkadestinations"}, []string{"cluster"}},
		{"roundtable", strings.Fields("createkafkadestination describekafkadestination deletekafkadestination skipkafkarecords"), []string{"kafka-destination/#"}},
		{"roundtable", strings.Fields(`readconflicts purgerecords pausereplication resumereplication forcedeletereplica
			canceldeletereplica verifyindexes verifyreplicas removeresourcepolicy listinheritedtags readhotkeys getadvice listpartitions splitpartition
			verifydata keepcopy resetversions acceptincompletereplica drillrestore`), []string{tableTemplate}},
	}
}

// templates returns the ARN templates of the resources in scope that a group applies to.
func (scope *Scope) templates(g actionGroup) []string {
	prefix := "arn:aws:" + g.service + ":#:"
	switch {
	case g.templates[0] == noResource:
		return []string{"?"}
	case g.service == "s3":
		return []string{"arn:aws:s3:::" + g.templates[0]}
	case g.service == "kinesis": // the stream belongs to the operator's AWS account
		return []string{prefix + "#:" + g.templates[0]}
	case g.service == "sts", g.service == "iam":
		prefix = "arn:aws:iam::"
	case g.service == "organizations":
		prefix = "arn:aws:organizations::"
	case slices.Contains(g.templates, tableTemplate):
		prefix = "arn:aws:dynamodb:#:"
	}
	var arns []string
	isStream := scope.isStream()
	for _, t := range g.templates {
		switch suffix, inTable := strings.CutPrefix(t, tableTemplate); {
		case scope.Resource == "":
			arns = append(arns, prefix+scope.Account+":"+t)
		case !inTable || isStream != (t == streamTemplate):
		case isStream:
			arns = append(arns, scope.Resource)
		default:
			arns = append(arns, scope.Resource+suffix)
		}
	}
	return arns
}

// mayMatch reports whether p can match an ARN of the template.
func (p *patterns) mayMatch(template string) bool {
	if p.not {
		return !slices.ContainsFunc(p.list, func(x pattern) bool { return len(x) == 1 && slices.Equal(x[0].text, glob{anyText}) })
	}
	return slices.ContainsFunc(p.list, func(x pattern) bool {
		var g glob
		for _, piece := range x {
			if g = append(g, piece.text...); piece.variable != nil {
				g = append(g, anyText)
			}
		}
		return g.intersects(template)
	})
}

// intersects reports whether some text matches both g and the template.
func (g glob) intersects(template string) bool {
	// reached[j] says that the part of g read so far can end at position j of the template.
	reached, next := make([]bool, len(template)+1), make([]bool, len(template)+1)
	reached[0] = true
	for _, r := range g {
		first := slices.Index(reached, true)
		if first < 0 {
			return false
		}
		for j := range next {
			next[j] = r == anyText && j >= first
		}
		for j, t := range template {
			if t == '#' || t == '*' {
				next[j] = next[j] || reached[j] && (t == '*' || r != ':' && r != '/')
				next[j+1] = next[j+1] || next[j]
			} else if reached[j] && (t == r || t == '?' || r == anyLetter) {
				next[j+1] = true
			}
		}
		reached, next = next, reached
	}
	return reached[len(template)]
}
