package auth

import (
	"net/http"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage"
)

// This file combines the credentials file with the identities that the IAM API stores. A name or an access key ID in
// the file wins, but a key that the API has revoked is refused even there.

// IAMService is the IAM API's name in the scope of signatures.
const IAMService = "iam"

// isGlobal reports whether a service has no regions on AWS.
func isGlobal(service string) bool {
	return service == IAMService || service == awsjson.Organizations.SigningName
}

// globalRegions are those for which clients sign requests to such a service.
var globalRegions = []string{"us-east-1", "aws-global"}

// view is what one request is checked against.
type view struct {
	*state
	// stored is nil if the region has no identity store, or if this node has not read it yet.
	stored    *identity.Directory
	enabled   bool
	withdrawn *withdrawal
	// isExample is Options.IsExample.
	isExample func(secret string) bool
}

// UseStored makes the Verifier accept stored identities too. current returns them, or nil, and whether they may
// be used. It is called for each request. UseStored must be called before the first.
func (v *Verifier) UseStored(current func() (d *identity.Directory, enabled bool)) {
	v.stored = current
}

func (v *Verifier) view() view {
	w := view{state: v.state.Load(), withdrawn: v.withdrawn.Load(), isExample: v.o.IsExample}
	if v.stored != nil {
		w.stored, w.enabled = v.stored()
	}
	return w
}

// File returns the users and roles of the credentials file.
func (v *Verifier) File() *identity.File { return v.state.Load().file }

// IdentityManagers returns, in order, the ARNs of the file's users and roles that may be allowed to change identities.
func (v *Verifier) IdentityManagers() (arns []string) {
	s := v.state.Load()
	add := func(arn string, p *policy.Principal) {
		if p.Unlimited || slices.ContainsFunc(p.Policies, (*policy.Document).MayChangeIdentities) {
			arns = append(arns, arn)
		}
	}
	for _, key := range s.keys {
		add(key.Principal.ARN, key.Principal)
	}
	for _, role := range s.roles {
		add(role.ARN, &role.principal)
	}
	slices.Sort(arns)
	return slices.Compact(arns)
}

func (w view) serves() bool { return w.enabled && w.stored != nil }

// WatchStored takes a function that reports whether the node's copy of the identity store is missing or outdated.
// It must be called before the first request.
func (v *Verifier) WatchStored(unread func() bool) { v.unread = unread }

// CheckStored returns an error if a key or role that seems unknown may be in the identity store. Clients retry it.
func (v *Verifier) CheckStored() error {
	if v.o.AcceptAny || v.unread == nil || !v.unread() {
		return nil
	}
	return unavailable("This node cannot read the stored users. Use another node, or try again later.")
}

// unavailable is an error that clients retry. Its cause keeps it out of the log, because anybody can provoke it.
func unavailable(message string) error {
	x := awsjson.NewException("ServiceUnavailable", "%s", message)
	x.Status, x.Err = http.StatusServiceUnavailable, storage.Errorf(storage.Unavailable, "the caller cannot be authenticated here")
	return x
}

// key returns a long-term key.
func (w view) key(id string) (Key, bool) {
	if key, ok := w.keys[id]; ok {
		if w.withdraws(key.Principal.Origin) {
			return w.importedKey(key)
		}
		return w.hiding(key), w.admits(key.Principal.Origin)
	}
	if !w.serves() {
		return Key{}, false
	}
	c := w.stored.Credential(id)
	if !w.usable(c) {
		return Key{}, false
	}
	return Key{Profile: c.Principal.User, ID: id, Secret: c.Secret, Principal: c.Principal}, true
}

// hiding tells a key of the file which stored user it hides, so that a Deny of that user applies to it too.
func (w view) hiding(key Key) Key {
	if w.stored == nil {
		return key
	}
	if hidden := w.stored.ByName(identity.User, key.Profile); hidden != nil {
		p := *key.Principal
		p.Hides, key.Principal = hidden.ID(), &p
	}
	return key
}

func (w view) usable(c *identity.Credential) bool {
	return c != nil && (c.Principal.Member != "" || w.file.Directory().ByName(identity.User, c.Principal.User) == nil) && (w.isExample == nil || !w.isExample(c.Secret))
}

// admits reports whether the key with a policy.Principal.Origin has not been revoked.
func (w view) admits(origin string) bool {
	if identity.IsStored(origin) {
		return w.serves() && w.usable(w.stored.Origin(origin))
	}
	return w.stored == nil || !w.stored.Revoked(origin)
}

// role returns a role of an open account, or nil.
func (w view) role(member, name string) *Role {
	if role := w.roles[name]; member == "" && (role != nil || w.file.Directory().ByName(identity.Role, name) != nil) {
		if !w.isStale() || !w.withdraws(roleEntry(name)) {
			return role
		}
	}
	if !w.serves() {
		return nil
	}
	e := w.stored.In(member).ByName(identity.Role, name)
	if a := w.stored.Member(member); e == nil || member != "" && (a == nil || a.Closed) {
		return nil
	}
	p, err := w.stored.In(member).Principal(e)
	if err != nil || !strings.HasSuffix(p.ARN, "/"+name) {
		return nil // the status reports the former
	}
	role := &Role{ARN: p.ARN, principal: *p, id: e.ID()}
	role.Trust, role.MaxDuration = e.Trust()
	return role
}

// sessionRole returns the role of a session, or nil. A session of a role in the file outlives the role's import.
// One of a stored role does not pass to another of the same name.
func (w view) sessionRole(s *session) *Role {
	role := w.role(s.Member, s.Role)
	if role == nil || s.RoleID != role.id && (s.RoleID != "" || role.principal.ID != "") {
		return nil
	}
	return role
}

// describeProfiles lists the keys of an INI file for the IAM API.
func describeProfiles(keys Keys, account policy.Account) *identity.File {
	profiles := map[string][]identity.AccessKey{}
	for _, k := range keys {
		profiles[k.Profile] = append(profiles[k.Profile], identity.AccessKey{ID: k.ID, Secret: k.Secret})
	}
	return identity.ProfileFile(profiles, account)
}
