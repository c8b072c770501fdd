package iam

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/awsquery"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// call is one attempt of an action.
type call struct {
	*Handler
	ctx     context.Context
	request *awsjson.Request
	form    url.Values
	// all is the whole store, and stored the part of the caller's account. file has that account's users and roles in
	// the credentials file. They hide stored ones, and cannot be changed.
	all, stored, file *identity.Directory
	now               time.Time
	changes           []*identity.Entity
	// binder is nil until it is needed.
	binder *identity.Binder
}

// target is an entity with the directory that has it.
type target struct {
	*identity.Entity
	in *identity.Directory
}

func (t target) name() string { return t.in.Name(t.Entity) }
func (t target) arn() string  { return t.in.ARN(t.Entity) }

// nouns has the word for each kind in the names of actions, parameters and elements.
var nouns = map[identity.Kind]string{identity.User: "User", identity.Role: "Role", identity.Policy: "Policy"}

// selector returns the parameter that selects an entity of a kind.
func selector(k identity.Kind) string {
	if k == identity.Policy {
		return "PolicyArn"
	}
	return nouns[k] + "Name"
}

// authorize checks the request's action on a resource with some tags.
func (c *call) authorize(resource string, tags map[string]string) error {
	return c.authorizeAction(c.request.Operation, resource, tags)
}

func (c *call) authorizeAction(action, resource string, tags map[string]string) error {
	c.request.Resource = resource
	return c.Guard.Authorize(c.request, access.Need{
		Service: auth.IAMService, Action: action, ARN: resource, ResourceTags: access.KnownTags(tags),
		SetTags: tagsOf(c.form), RemoveTags: members(c.form, "TagKeys", ""),
		Values: func(key string) ([]string, error) {
			if key == policy.IAMPolicyARN && c.form.Has("PolicyArn") {
				return []string{c.policyARN()}, nil
			}
			var values []string
			if name, ok := strings.CutPrefix(key, policy.IAMResourceTagPrefix); ok {
				for tag, value := range tags {
					if strings.EqualFold(tag, name) {
						values = append(values, value)
					}
				}
			}
			return values, nil
		},
	})
}

// policyARN returns the request's PolicyArn as the policy spells it, so that another spelling evades no Deny.
func (c *call) policyARN() string {
	if p := c.stored.PolicyByARN(c.form.Get("PolicyArn")); p != nil {
		return c.stored.ARN(p)
	}
	return c.form.Get("PolicyArn")
}

func (c *call) lookUp(k identity.Kind, name string) target {
	if k == identity.Policy {
		return target{c.stored.ByName(k, name), c.stored}
	}
	if e := c.file.ByName(k, name); e != nil {
		return target{e, c.file}
	}
	return target{c.stored.ByName(k, name), c.stored}
}

// read authorizes the action on the entity that the request selects, and returns that entity. A request that
// selects no user is about its caller.
func (c *call) read(k identity.Kind) (target, error) {
	name := c.form.Get(selector(k))
	if name == "" {
		name = c.Verifier.Describe(auth.IAMService, c.request).User
	}
	if name == "" {
		return target{}, awsquery.Invalid("Must specify userName when calling with non-User credentials")
	}
	t, resource, missing := c.lookUp(k, name), arn.IAM(c.stored.Account().ID, k.String()+"/"+name), noSuchEntity("The %s with name %s cannot be found.", k, name)
	if k == identity.Policy {
		t, resource, missing = target{c.stored.PolicyByARN(name), c.stored}, name, c.noSuchPolicy()
	}
	if t.Entity == nil {
		return t, cmp.Or(c.authorize(resource, nil), missing)
	}
	return t, c.authorize(t.arn(), t.Tags())
}

func (c *call) noSuchPolicy() error {
	given := c.form.Get("PolicyArn")
	if a, _ := arn.Parse(given); a.Account == "aws" {
		return noSuchEntity("Policy %s was not found. Roundtable has only the AWS managed policies that ListPolicies returns.", given)
	}
	return noSuchEntity("Policy %s was not found.", given)
}

// write is read for an action that changes the entity.
func (c *call) write(k identity.Kind) (target, error) {
	t, err := c.read(k)
	switch {
	case err != nil:
	case t.in == c.file:
		err = unmodifiable("The %s %s is defined in the nodes' credentials file. Change it there, or import it and remove it from the file.", k, t.name())
	case t.BuiltIn():
		err = awsjson.NewException("AccessDeniedException", "Cannot modify the AWS managed policy %s.", t.arn())
	}
	return t, err
}

// reading and writing return an action on an existing entity.
func reading(k identity.Kind, parameters string, run func(*call, target) ([]element, error)) action {
	return onEntity(k, (*call).read, parameters, run)
}

func writing(k identity.Kind, parameters string, run func(*call, target) ([]element, error)) action {
	return onEntity(k, (*call).write, parameters, run)
}

func onEntity(k identity.Kind, find func(*call, identity.Kind) (target, error), parameters string, run func(*call, target) ([]element, error)) action {
	if !slices.Contains(strings.Fields(parameters), selector(k)) { // which would make it optional
		parameters += " " + selector(k) + "!"
	}
	return action{parameters, func(c *call) ([]element, error) {
		t, err := find(c, k)
		if err != nil {
			return nil, err
		}
		return run(c, t)
	}}
}

// edit changes an entity, and returns its new state.
func (c *call) edit(t target, change func(*identity.Draft)) target {
	t.Entity = t.Edit(c.now, change)
	c.changes = append(c.changes, t.Entity)
	return t
}

// create authorizes the creation of the entity that the request describes, and returns it with its name, path and tags.
func (c *call) create(k identity.Kind) (target, error) {
	name, path, tags := c.form.Get(nouns[k]+"Name"), cmp.Or(c.form.Get("Path"), "/"), tagsOf(c.form)
	resource := arn.IAM(c.stored.Account().ID, k.String()+path+name)
	if err := c.authorize(resource, nil); err != nil {
		return target{}, err
	}
	if len(tags) > 0 {
		if err := c.authorizeAction("Tag"+nouns[k], resource, nil); err != nil {
			return target{}, err
		}
	}
	if err := cmp.Or(c.checkName(k, name, nil), checkTags(k, c.form)); err != nil {
		return target{}, err
	}
	return target{identity.New(k, c.now).Edit(c.now, func(d *identity.Draft) {
		d.Set(identity.Name, name)
		d.Set(identity.Path, path)
		for key, value := range tags {
			d.Tag(key, value)
		}
	}), c.stored}, nil
}

// checkName refuses a name that an entity other than own has.
func (c *call) checkName(k identity.Kind, name string, own *identity.Entity) error {
	if other := c.lookUp(k, name); other.Entity != nil && other.Entity != own {
		return alreadyExists("%s with name %s already exists.", nouns[k], name)
	}
	return nil
}

// checkRelease refuses to free a name that a displaced entity would get, with its keys or its trust.
func (c *call) checkRelease(t target) error {
	if other := c.stored.Displaced(t.Entity); other != nil {
		return deleteConflict("Another region has created a second %s named %s. Delete it first: it is listed as %s.", t.Kind(), t.name(), c.stored.Name(other))
	}
	return nil
}

// remove deletes an entity to which nothing belongs any more.
func (c *call) remove(t target) ([]element, error) {
	if err := c.checkRelease(t); err != nil {
		return nil, err
	}
	c.changes = append(c.changes, t.Delete())
	return nil, nil
}

// visible returns the entities of a kind whose path has the request's PathPrefix.
func (c *call) visible(k identity.Kind) (all []target) {
	for _, e := range c.stored.List(k) {
		if k == identity.Policy || c.file.ByName(k, c.stored.Name(e)) == nil {
			all = append(all, target{e, c.stored})
		}
	}
	if k != identity.Policy {
		for _, e := range c.file.List(k) {
			all = append(all, target{e, c.file})
		}
	}
	return c.underPrefix(all)
}

func (c *call) underPrefix(all []target) []target {
	return slices.DeleteFunc(all, func(t target) bool { return !strings.HasPrefix(t.Get(identity.Path), c.form.Get("PathPrefix")) })
}

// describe returns what users, roles and policies have in common.
func (c *call) describe(t target, withTags bool) []element {
	noun := nouns[t.Kind()]
	fields := []element{
		text(noun+"Name", t.name()), text(noun+"Id", t.ID()), text("Arn", t.arn()), text("Path", t.Get(identity.Path)), date("CreateDate", t.Created()),
	}
	if tags := t.Tags(); withTags && len(tags) > 0 {
		fields = append(fields, describeTags(tags))
	}
	if t.in == c.file {
		fields = append(fields, text("DefinedInFile", "true")) // for the console; SDKs ignore it
	}
	return fields
}

// sortKey orders entities by name. A built-in policy may have the name of another.
func (t target) sortKey() string { return strings.ToLower(t.name()) + " " + t.ID() }
