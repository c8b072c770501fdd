// Package iam stores users, access keys, roles, policies and their tags, and serves the part of the IAM API
// that manages them. It keeps each node's copy of the store current, and shares the store between regions.
//
// An action is a function of one identity.Directory. It is authenticated, authorized and validated against
// that directory, and its changes are stored only if nothing else has changed since.
// See docs/design/identities.md.
package iam

import (
	"context"
	"encoding/xml"
	"errors"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/awsquery"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

const (
	// Version identifies IAM in the Query protocol.
	Version   = "2010-05-08"
	namespace = "https://iam.amazonaws.com/doc/" + Version + "/"

	// maxBody is several times the largest policy, to allow for white space and URL encoding.
	maxBody = 128 << 10
	timeout = 15 * time.Second
)

// Store holds a region's identities.
type Store interface {
	Principals
	// RequireSharedVersion fails unless all other regions that share the store are known to have a cluster version.
	RequireSharedVersion(stored *identity.Directory, version command.ClusterVersion, feature string) error
	// Enabled reports whether an operator has turned the API on.
	Enabled(ctx context.Context) bool
	// LastUsed returns the last use of the key with a fingerprint, in any region that shares the store.
	LastUsed(ctx context.Context, fingerprint string) (KeyUse, error)
	// Read returns the current directory. The Verifier has seen it by then.
	Read(ctx context.Context) (*identity.Directory, error)
	// Update calls change with such a directory, and stores its result. It may call change again.
	Update(ctx context.Context, change func(*identity.Directory) ([]*identity.Entity, error)) error
}

// Handler serves IAM requests. It is safe for concurrent use.
type Handler struct {
	Store    Store
	Verifier *auth.Verifier
	Guard    *access.Guard
	// Audit, if set, is called for each request, with the name of its exception if it failed.
	Audit func(r *awsjson.Request, exception string)
	// Now returns the region time.
	Now    func() time.Time
	Logger *slog.Logger

	// scanning lets the actions that visit all entities take one CPU at most. The others let one change of their
	// kind wait for the store, so that no flood of changes delays a revocation or the store's own work.
	scanning, deletingKey, updatingKey, changing queue
	// simulating does the same for simulations, and askingRegions for the actions that wait for other regions.
	simulating, askingRegions queue
}

// action is an operation of the API.
type action struct {
	// parameters has their names. Those that end in "!" are required. Any other is refused.
	parameters string
	run        func(*call) ([]element, error)
}

var actions = allActions()

func allActions() map[string]action {
	all := map[string]action{}
	for _, add := range []func(map[string]action){addUsers, addKeys, addRoles, addPolicies, addAttachments, addTags, addEmptyListings, addDiagnostics} {
		add(all)
	}
	return all
}

// ServeHTTP serves one request.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	request := &awsjson.Request{ID: uuid.NewString(), Host: r.Host, Remote: r.RemoteAddr, Secure: r.TLS != nil, HTTP: r}
	result, err := h.serve(w, r, request)
	status, exception := http.StatusOK, ""
	var response any
	if err != nil {
		exception = awsjson.ExceptionOf(err).Name
		status, response = awsquery.Failure(h.Logger, r, namespace, request.ID, err)
	} else {
		response = element{XMLName: xml.Name{Space: namespace, Local: request.Operation + "Response"}, Children: []element{
			group(request.Operation+"Result", result...), group("ResponseMetadata", text("RequestId", request.ID)),
		}}
	}
	if h.Audit != nil {
		h.Audit(request, exception)
	}
	awsquery.Write(w, status, request.ID, response)
}

func (h *Handler) serve(w http.ResponseWriter, r *http.Request, request *awsjson.Request) (result []element, _ error) {
	body, form, err := awsquery.Read(w, r, maxBody)
	if err != nil {
		return nil, err
	}
	request.Operation = form.Get("Action")
	authenticate := func() (err error) {
		if request.Caller, err = h.Verifier.VerifyFor(auth.IAMService, r, body); request.Caller != nil {
			request.Account = request.Caller.Member
		}
		return err
	}
	if err := authenticate(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()
	a, err := h.actionOf(ctx, form)
	if err != nil {
		return nil, err
	}
	var refusal error
	attempt := func(stored *identity.Directory) ([]*identity.Entity, error) {
		// This node may just have learned that the key is revoked, which must not create another.
		if refusal = authenticate(); refusal != nil {
			return nil, refusal
		}
		c := &call{Handler: h, ctx: ctx, request: request, form: form, all: stored, stored: stored.In(request.Account), now: h.Now()}
		c.file = h.Verifier.File().Directory().In(request.Account)
		if result, refusal = a.run(c); refusal != nil {
			return nil, refusal
		}
		changes := identity.Wrap(request.Account, c.changes...)
		if err := stored.CheckLimits(changes); err != nil {
			refusal = limitExceeded("The change is refused, because %v.", err)
		}
		return changes, refusal
	}
	if err = h.execute(ctx, request, attempt); err != nil && !errors.Is(err, refusal) {
		return nil, serviceFailure(err)
	}
	return result, err
}

// execute makes a first attempt outside the store's lock, so that reads and refused requests delay no revocation.
func (h *Handler) execute(ctx context.Context, r *awsjson.Request, attempt func(*identity.Directory) ([]*identity.Entity, error)) error {
	stored, err := h.Store.Read(ctx)
	if err != nil {
		return err
	}
	line := &h.changing
	switch r.Operation {
	case "ListUsers", "ListRoles", "ListPolicies", "ListEntitiesForPolicy", "GetPolicy":
		return h.scanning.do(ctx, r.Account, func() error { _, err := attempt(stored); return err })
	case "SimulatePrincipalPolicy":
		return h.simulating.do(ctx, r.Account, func() error { _, err := attempt(stored); return err })
	case "GetAccessKeyLastUsed":
		return h.askingRegions.do(ctx, r.Account, func() error { _, err := attempt(stored); return err })
	case "DeleteAccessKey":
		line = &h.deletingKey
	case "UpdateAccessKey":
		line = &h.updatingKey
	}
	if changes, err := attempt(stored); err != nil || len(stored.Changes(changes)) == 0 {
		return err
	}
	return line.do(ctx, r.Account, func() error { return h.Store.Update(ctx, attempt) })
}

// queue runs one function at a time. Accounts take turns. The zero value is ready.
type queue struct {
	shared    serializer
	byAccount sync.Map // *serializer
}

func (q *queue) do(ctx context.Context, account string, f func() error) error {
	own, _ := q.byAccount.LoadOrStore(account, new(serializer))
	return own.(*serializer).do(ctx, func() error { return q.shared.do(ctx, f) })
}

// serializer runs one function at a time, in order. The zero value is ready.
type serializer struct {
	once sync.Once
	slot chan struct{}
}

func (s *serializer) do(ctx context.Context, f func() error) error {
	s.once.Do(func() { s.slot = make(chan struct{}, 1) })
	select {
	case s.slot <- struct{}{}:
		defer func() { <-s.slot }()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (h *Handler) actionOf(ctx context.Context, form url.Values) (action, error) {
	a, ok := actions[form.Get("Action")]
	if !ok {
		return a, awsjson.NewException("InvalidAction", "Roundtable does not support the IAM action %.64q.", form.Get("Action"))
	}
	if !h.Store.Enabled(ctx) {
		return a, awsjson.NewException("InvalidAction", "The IAM API is turned off in region %s. An operator can turn it on with roundtable iam enable.", h.Guard.Region)
	}
	return a, validateParameters(form, strings.Fields(a.parameters))
}

func failure(status int, code string) func(format string, args ...any) error {
	return func(format string, args ...any) error {
		x := awsjson.NewException(code, format, args...)
		x.Status = status
		return x
	}
}

// IAM's errors.
var (
	noSuchEntity   = failure(http.StatusNotFound, "NoSuchEntity")
	alreadyExists  = failure(http.StatusConflict, "EntityAlreadyExists")
	limitExceeded  = failure(http.StatusConflict, "LimitExceeded")
	deleteConflict = failure(http.StatusConflict, "DeleteConflict")
	unmodifiable   = failure(http.StatusBadRequest, "UnmodifiableEntity")
	invalidInput   = failure(http.StatusBadRequest, "InvalidInput")
	malformed      = failure(http.StatusBadRequest, "MalformedPolicyDocument")
)

func serviceFailure(cause error) error {
	message := "The identity store is unavailable, so a change may or may not have been made. See roundtable status."
	if storage.KindOf(cause) == storage.Full {
		message = "The disks of the identity store are nearly full, so nothing was changed. See roundtable status."
	}
	return errors.Join(failure(http.StatusInternalServerError, "ServiceFailure")("%s", message), cause)
}
