// Package accounts creates and closes member accounts, and sets their quotas and grants. It serves the part of
// AWS Organizations that does so, and the operator routes. The accounts are entities of the identity store.
// See docs/design/accounts.md.
package accounts

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/iam"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

const (
	// maxOpen bounds the accounts that are not closed.
	maxOpen = 1000
	maxTags = 50
	// defaultRole is the one that AWS creates in a new account.
	defaultRole = "OrganizationAccountAccessRole"
	// firstUser is the one that the command line creates.
	firstUser           = "admin"
	administratorAccess = "arn:aws:iam::aws:policy/AdministratorAccess"
)

var (
	isName     = regexp.MustCompile(`^[ -~]{1,50}$`).MatchString
	isEmail    = regexp.MustCompile(`^[!-?A-~]+@[!-?A-~]+\.[!-?A-~]+$`).MatchString
	isRoleName = regexp.MustCompile(`^[\w+=,.@-]{1,64}$`).MatchString

	errEmailExists = storage.Validationf("another account has that email address")
	errTooMany     = storage.Validationf("a deployment can have %d open member accounts", maxOpen)
)

// manager changes accounts. It is safe for concurrent use.
type manager struct {
	env   *service.Env
	store *iam.Service
}

// Feature must follow that of package iam.
func Feature(env *service.Env) (service.Service, error) {
	m := &manager{env: env, store: service.Use[*iam.Service](env)}
	return service.Service{Operations: m.operations(), Routes: m.routes(), Problems: m.problems}, nil
}

func (m *manager) now() time.Time { return m.env.Node().Now() }

// read returns the store with all changes that the region has acknowledged.
func (m *manager) read(ctx context.Context) (*identity.Directory, error) {
	if err := m.checkEnabled(ctx); err != nil {
		return nil, err
	}
	return m.store.Read(ctx)
}

func (m *manager) checkEnabled(ctx context.Context) error {
	if m.store.Enabled(ctx) {
		return nil
	}
	return refusal("AWSOrganizationsNotInUseException",
		"Accounts need the IAM API, which is turned off in region %s. An operator can turn it on with roundtable iam enable.", m.env.Region)
}

// update stores the changes of one attempt, unless they exceed a limit of the store.
func (m *manager) update(ctx context.Context, change func(*identity.Directory) ([]*identity.Entity, error)) error {
	if err := m.checkEnabled(ctx); err != nil {
		return err
	}
	return m.store.Update(ctx, func(d *identity.Directory) ([]*identity.Entity, error) {
		changes, err := change(d)
		if err != nil {
			return nil, err
		}
		if err := d.CheckLimits(changes); err != nil {
			return nil, storage.Validationf("the change is refused, because %v", err)
		}
		return changes, nil
	})
}

// edit changes the record of an open account, and returns the result.
func (m *manager) edit(ctx context.Context, id string, change func(*identity.Draft)) (edited *identity.Account, _ error) {
	err := m.update(ctx, func(d *identity.Directory) ([]*identity.Entity, error) {
		a, err := openAccount(d, id)
		if err != nil {
			return nil, err
		}
		e := a.Edit(m.now(), change)
		if edited = d.With(e).Member(id); len(edited.Tags()) > maxTags {
			return nil, storage.Validationf("an account can have %d tags", maxTags)
		}
		return []*identity.Entity{e}, nil
	})
	return edited, err
}

func openAccount(d *identity.Directory, id string) (*identity.Account, error) {
	switch a := d.Member(id); {
	case a == nil:
		return nil, refusal("AccountNotFoundException", "There is no member account %.64q.", id)
	case a.Closed:
		return nil, refusal("AccountAlreadyClosedException", "Account %s is closed.", id)
	default:
		return a, nil
	}
}

// refusalError is an exception of Organizations that operator routes take for a wrong request.
type refusalError struct{ exception *awsjson.Exception }

func refusal(name, format string, args ...any) error {
	return refusalError{awsjson.NewException(name, format, args...)}
}

func (e refusalError) Error() string { return e.exception.Message }

func (e refusalError) Unwrap() []error {
	return []error{e.exception, storage.Validationf("%s", e.exception.Message)}
}

// newAccount describes one that is to be created.
type newAccount struct {
	name, email, role string
	tags              map[string]string
	// withUser adds an administrator with a key, and needs a name that no open account has.
	withUser bool
}

func (n *newAccount) validate() error {
	switch {
	case !isName(n.name):
		return storage.Validationf("an account's name must have 1 to 50 printable ASCII characters")
	case (n.email != "" || !n.withUser) && (!isEmail(n.email) || len(n.email) < 6 || len(n.email) > 64):
		return storage.Validationf("the email address must be valid, and have 6 to 64 characters")
	case !isRoleName(n.role):
		return storage.Validationf("a role's name must have 1 to 64 characters: letters, digits and _+=,.@-")
	}
	return checkTags(n.tags)
}

func checkTags(tags map[string]string) error {
	if len(tags) > maxTags {
		return storage.Validationf("an account can have %d tags", maxTags)
	}
	for key, value := range tags {
		if !identity.IsTagKey(key) || !identity.IsTagValue(value) || strings.HasPrefix(key, "aws:") {
			return storage.Validationf("the tag %.128q is reserved, too long, or has a character that is not allowed", key)
		}
	}
	return nil
}

// create returns the new account, and the key of its user if it has one.
func (m *manager) create(ctx context.Context, n newAccount) (created *identity.Account, key *identity.Entity, _ error) {
	if err := n.validate(); err != nil {
		return nil, nil, err
	}
	if err := m.checkEnabled(ctx); err != nil {
		return nil, nil, err
	}
	m.awaitRegions(ctx)
	id := newID()
	err := m.update(ctx, func(d *identity.Directory) ([]*identity.Entity, error) {
		if err := errors.Join(m.checkVersion(d), n.checkUnique(d)); err != nil {
			return nil, err
		}
		for _, taken := m.env.Accounts.Owner(id); taken; _, taken = m.env.Accounts.Owner(id) {
			id = newID()
		}
		now := m.now()
		created = identity.NewAccount(id, n.name, n.email, now)
		own := []*identity.Entity{m.accessRole(d, n.role)}
		if n.withUser {
			user := administrator(d, identity.User, firstUser, now)
			key = identity.NewKey(m.env.Accounts.NewAccessKeyID(id), user, now)
			own = append(own, user, key)
		}
		record := created.Edit(now, func(d *identity.Draft) {
			for key, value := range n.tags {
				d.Tag(key, value)
			}
		})
		return append(identity.Wrap(id, own...), record), nil
	})
	if err == nil {
		m.env.Logger.Info("created a member account", "account", id, "name", n.name)
		m.store.Announce(ctx)
	}
	return created, key, err
}

// awaitRegions fetches the accounts of the other regions. One that has just been linked or upgraded needs a moment to report its version.
func (m *manager) awaitRegions(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_ = loop.Poll(ctx, time.Second/4, func() (bool, error) { // the creation checks again
		m.store.CatchUp(ctx)
		d, err := m.store.Read(ctx)
		return err == nil && (m.env.Node().Catalog().State().Region.Level < command.VersionAccounts || m.checkVersion(d) == nil), err
	})
}

func (m *manager) checkVersion(d *identity.Directory) error {
	const feature = "Creating an account"
	if err := m.env.Node().Catalog().State().RequireVersion(command.VersionAccounts, feature); err != nil || m.env.Accounts.AcceptsAny() {
		return err
	}
	return m.store.RequireSharedVersion(d, command.VersionAccounts, feature)
}

func (n *newAccount) checkUnique(d *identity.Directory) error {
	open := slices.DeleteFunc(d.Members(), func(a *identity.Account) bool { return a.Closed })
	for _, a := range open {
		if n.email != "" && strings.EqualFold(a.Email, n.email) {
			return errEmailExists
		}
		if n.withUser && a.Name == n.name {
			return storage.Validationf("account %s already has the name %q", a.ID, n.name)
		}
	}
	if len(open) >= maxOpen {
		return errTooMany
	}
	return nil
}

// newID returns 12 digits. The first is not 0, which a spreadsheet would drop.
func newID() string {
	n, _ := rand.Int(rand.Reader, big.NewInt(9e11)) // the reader cannot fail
	return fmt.Sprint(n.Int64() + 1e11)
}

func administrator(d *identity.Directory, k identity.Kind, name string, now time.Time) *identity.Entity {
	return identity.New(k, now).Edit(now, func(e *identity.Draft) {
		e.Set(identity.Name, name)
		e.Set(identity.Path, "/")
		e.Set(identity.Attached+d.PolicyByARN(administratorAccess).ID(), "")
	})
}

// accessRole returns the role through which the management account administers a member.
func (m *manager) accessRole(d *identity.Directory, name string) *identity.Entity {
	trust := fmt.Sprintf(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":%q},"Action":"sts:AssumeRole"}]}`, arn.IAM(m.env.Account, "root"))
	return administrator(d, identity.Role, name, m.now()).Edit(m.now(), func(e *identity.Draft) {
		e.SetTrust(policy.Bound{Text: trust})
		e.Set(identity.MaxDuration, "3600")
	})
}
