package iam

import (
	"unicode"

	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage/command"
)

// IAM's limits on policies, in characters other than white space. An adjustable one has its highest value.
const (
	maxManagedSize = 6144
	maxTrustSize   = 8192
)

// maxInlineSize limits all inline policies of a user or a role together.
var maxInlineSize = map[identity.Kind]int{identity.User: 2048, identity.Role: 10240}

// document returns a parameter's policy in the form in which it is stored.
func (c *call) document(parameter string, parse func(string) (*policy.Document, error)) (string, error) {
	d, err := parse(c.form.Get(parameter))
	if err == nil {
		err = d.CheckSpelling()
	}
	if err != nil {
		return "", malformed("The policy is invalid: %v", err)
	}
	if err := c.all.AccountOf(c.request.Account).Check(d); err != nil {
		return "", malformed("The policy is weaker than it reads: %v.", err)
	}
	version, reason := d.VersionToSave()
	if err := c.requireVersion(version, "A policy "+reason); err != nil {
		return "", err
	}
	return identity.Compact(c.form.Get(parameter)), nil
}

// requireVersion refuses a policy that a node of any region that shares the store could not read or enforce.
func (c *call) requireVersion(version command.ClusterVersion, feature string) error {
	if err := c.Verifier.RequireVersion(version, feature); err != nil {
		return err
	}
	if err := c.Store.RequireSharedVersion(c.all, version, feature); err != nil {
		return awsjson.NewException("ValidationError", "%s", err)
	}
	return nil
}

// permissionsPolicy returns the request's PolicyDocument.
func (c *call) permissionsPolicy() (string, error) {
	return c.document("PolicyDocument", policy.ParseNew)
}

func sizeOf(document string) (size int) {
	for _, r := range document {
		if !unicode.IsSpace(r) {
			size++
		}
	}
	return size
}

func checkSize(quota string, limit int, document string) error {
	if sizeOf(document) > limit {
		return limitExceeded("Cannot exceed quota for %s: %d", quota, limit)
	}
	return nil
}
