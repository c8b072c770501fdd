package auth

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// usersText is the JSON form of a users file, with the field names of IAM's API:
//
//	{
//	  "Users": {
//	    "orders": {
//	      "AccessKeys": [{"AccessKeyId": "AKID", "SecretAccessKey": "secret"}],
//	      "Tags": {"team": "shop"},
//	      "Policies": ["read", {"Version": "2012-10-17", "Statement": [...]}]
//	    }
//	  },
//	  "Policies": {"read": {"Version": "2012-10-17", "Statement": [...]}},
//	  "Roles": {
//	    "reports": {
//	      "AssumeRolePolicyDocument": {"Statement": [{"Principal": {"AWS": "..."}, ...}]},
//	      "MaxSessionDuration": 3600,
//	      "Policies": ["read"]
//	    }
//	  },
//	  "SessionKeys": ["32 letters or more, which only nodes know"],
//	  "OpenIDConnectProviders": {
//	    "https://issuer.example": {"ClientIDList": ["sts.amazonaws.com"], "JWKS": "/etc/roundtable/jwks.json"}
//	  }
//	}
//
// A shared policy is defined in Policies, and users refer to it by name. A user without policies has no
// permissions. The first of SessionKeys encrypts session tokens, and any of them decrypts one, so they can be
// rotated. Unknown fields are an error.
type usersText struct {
	Users       map[string]userText
	Policies    map[string]*policy.Document
	Roles       map[string]roleText
	SessionKeys []string
	Providers   map[string]providerText `json:"OpenIDConnectProviders"`

	account policy.Account
}

type userText struct {
	AccessKeys []accessKeyText
	Tags       map[string]string
	Policies   []userPolicy
}

type roleText struct {
	Trust       *policy.Trust `json:"AssumeRolePolicyDocument"`
	MaxDuration int           `json:"MaxSessionDuration"`
	Tags        map[string]string
	Policies    []userPolicy
}

type accessKeyText struct {
	ID     string `json:"AccessKeyId"`
	Secret string `json:"SecretAccessKey"`
}

// userPolicy is a policy, or the name of one.
type userPolicy struct {
	name     string
	document *policy.Document
}

// UnmarshalJSONFrom reads either.
func (p *userPolicy) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	if dec.PeekKind() == '"' {
		return json.UnmarshalDecode(dec, &p.name)
	}
	p.document = new(policy.Document)
	return json.UnmarshalDecode(dec, p.document)
}

var isName = regexp.MustCompile(`^[A-Za-z0-9_+=,.@-]{1,64}$`).MatchString

func parseUsers(text string, account policy.Account) (contents, error) {
	var file usersText
	if err := policy.Unmarshal([]byte(text), &file); err != nil {
		return contents{}, err
	}
	file.account = account
	file.resolveAliases()
	c := contents{account: account, keys: Keys{}, roles: map[string]*Role{}}
	for _, name := range slices.Sorted(maps.Keys(file.Users)) {
		if err := file.addUser(c.keys, name); err != nil {
			return contents{}, fmt.Errorf("user %q: %w", name, err)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(file.Roles)) {
		role, err := file.role(name)
		if err != nil {
			return contents{}, fmt.Errorf("role %q: %w", name, err)
		}
		c.roles[name] = role
	}
	for _, issuer := range slices.Sorted(maps.Keys(file.Providers)) {
		p, err := newProvider(account.ID, issuer, file.Providers[issuer])
		if err != nil {
			return contents{}, fmt.Errorf("provider %q: %w", issuer, err)
		}
		c.providers = append(c.providers, p)
	}
	if len(c.keys) == 0 {
		return contents{}, errors.New("no user has AccessKeys")
	}
	if len(c.roles) > 0 && len(file.SessionKeys) == 0 {
		return contents{}, errors.New("SessionKeys is required to assume roles")
	}
	file.lint(&c)
	c.sessionKeys = file.SessionKeys
	var err error
	c.seals, err = newSeals(file.SessionKeys)
	return c, err
}

// resolveAliases applies the account's aliases to every policy of the file.
func (f *usersText) resolveAliases() {
	resolveInline := func(policies []userPolicy) {
		for i := range policies {
			policies[i].document = f.account.Resolve(policies[i].document)
		}
	}
	for name, d := range f.Policies {
		f.Policies[name] = f.account.Resolve(d)
	}
	for _, user := range f.Users {
		resolveInline(user.Policies)
	}
	for _, role := range f.Roles {
		resolveInline(role.Policies)
		if role.Trust != nil {
			role.Trust.Document = *f.account.Resolve(&role.Trust.Document)
		}
	}
}

// principal builds the principal of a user or role, with its permissions.
func (f *usersText) principal(name string, tags map[string]string, policies []userPolicy) (*policy.Principal, error) {
	if !isName(name) {
		return nil, errors.New("a name must have 1 to 64 characters: letters, digits and _+=,.@-")
	}
	p := &policy.Principal{Tags: map[string]string{}}
	for tag, value := range tags {
		if _, twice := p.Tags[strings.ToLower(tag)]; twice {
			return nil, fmt.Errorf("duplicate tag %q: tag keys are case-insensitive", tag)
		}
		p.Tags[strings.ToLower(tag)] = value
	}
	for _, of := range policies {
		if of.document == nil {
			if of.document = f.Policies[of.name]; of.document == nil {
				return nil, fmt.Errorf("there is no policy %q in Policies", of.name)
			}
		}
		p.Policies = append(p.Policies, of.document)
	}
	return p, nil
}

// addUser adds the keys of a user.
func (f *usersText) addUser(keys Keys, name string) error {
	user := f.Users[name]
	p, err := f.principal(name, user.Tags, user.Policies)
	if err != nil {
		return err
	}
	if len(user.AccessKeys) == 0 {
		return errors.New("AccessKeys is required")
	}
	for _, k := range user.AccessKeys {
		if k.ID == "" || k.Secret == "" {
			return errors.New("a key lacks its AccessKeyId or its SecretAccessKey")
		}
		if other, ok := keys[k.ID]; ok {
			return fmt.Errorf("an AccessKeyId is already used by user %q", other.Profile)
		}
		key := Key{Profile: name, ID: k.ID, Secret: k.Secret}
		key.Principal = key.principal(f.account.ID)
		key.Principal.Tags, key.Principal.Policies = p.Tags, p.Policies
		keys[k.ID] = key
	}
	return nil
}

func (f *usersText) role(name string) (*Role, error) {
	text := f.Roles[name]
	p, err := f.principal(name, text.Tags, text.Policies)
	if err != nil {
		return nil, err
	}
	r := &Role{ARN: arn.IAM(f.account.ID, "role/"+name), principal: *p, MaxDuration: time.Duration(text.MaxDuration) * time.Second}
	switch {
	case text.Trust == nil:
		return nil, errors.New("AssumeRolePolicyDocument is required")
	case text.MaxDuration == 0:
		r.MaxDuration = time.Hour
	case r.MaxDuration < time.Hour || r.MaxDuration > 12*time.Hour:
		return nil, errors.New("MaxSessionDuration must be between 3600 and 43200 seconds")
	}
	r.Trust = &text.Trust.Document
	r.federated = r.Trust.MayAllow("sts:AssumeRoleWithWebIdentity")
	return r, nil
}
