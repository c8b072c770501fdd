package accounts

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	// rootID is that of the organization's root, which is the parent of all accounts.
	rootID  = "r-root"
	maxPage = 20
	// The ID of a request to create an account is this prefix, and the account's ID or a key of failures. So it is not stored.
	requestPrefix = "car-"
)

var failures = map[string]struct {
	err    error
	reason string
}{
	"emailalreadyexists":   {errEmailExists, "EMAIL_ALREADY_EXISTS"},
	"accountlimitexceeded": {errTooMany, "ACCOUNT_LIMIT_EXCEEDED"},
}

// input has the parameters of all operations. The field names here and below are those on the wire.
type input struct {
	AccountId, ChildId, ResourceId, CreateAccountRequestId string
	AccountName, Email, RoleName                           string
	Tags                                                   []tag
	TagKeys                                                []string
	NextToken                                              string
	MaxResults                                             *int
}

type tag struct{ Key, Value string }

func (in *input) tags() map[string]string {
	tags := map[string]string{}
	for _, t := range in.Tags {
		tags[t.Key] = t.Value
	}
	return tags
}

type account struct {
	Id, Arn, Name, Status, State, JoinedMethod string
	Email                                      string `json:",omitempty"`
	JoinedTimestamp                            int64  `json:",omitempty"`
}

type creation struct {
	Id, State                              string
	AccountId, AccountName, FailureReason  string `json:",omitempty"`
	RequestedTimestamp, CompletedTimestamp int64  `json:",omitempty"`
}

// output is a response.
type output map[string]any

// operations are not declared PerAccount, so only the management account can call them.
func (m *manager) operations() (all access.Operations) {
	add := func(name string, id func(*input) string, serve func(context.Context, *input) (output, error)) {
		needs := func(body []byte) ([]access.Need, error) {
			in, err := parse(body)
			n := access.Need{Service: awsjson.Organizations.Name, ARN: "*", SetTags: in.tags(), RemoveTags: in.TagKeys}
			if id != nil {
				n.ARN, n.ResourceTags = m.arn("account", id(in)), func() (map[string]string, error) { return m.cachedTags(id(in)), nil }
			}
			return []access.Need{n}, err
		}
		all = append(all, access.Declare(awsjson.OrganizationsPrefix+name, needs, operation(serve)))
	}
	byAccount, byResource := func(in *input) string { return in.AccountId }, func(in *input) string { return in.ResourceId }
	add("CreateAccount", nil, m.createAccount)
	add("DescribeCreateAccountStatus", nil, m.describeCreation)
	add("DescribeAccount", byAccount, m.describeAccount)
	add("ListAccounts", nil, m.listAccounts)
	add("CloseAccount", byAccount, m.closeAccount)
	add("RemoveAccountFromOrganization", byAccount, refuseRemoval)
	add("DescribeOrganization", nil, m.describeOrganization)
	add("ListParents", func(in *input) string { return in.ChildId }, m.listParents)
	add("ListTagsForResource", byResource, m.listTags)
	add("TagResource", byResource, func(ctx context.Context, in *input) (output, error) {
		return m.changeTags(ctx, in.ResourceId, in.tags(), nil)
	})
	add("UntagResource", byResource, func(ctx context.Context, in *input) (output, error) {
		return m.changeTags(ctx, in.ResourceId, nil, in.TagKeys)
	})
	return all
}

func parse(body []byte) (*input, error) {
	in := new(input)
	if err := json.Unmarshal(body, in); err != nil {
		return in, awsjson.NewException("SerializationException", "The request is not valid: %v", err)
	}
	return in, nil
}

func operation(serve func(context.Context, *input) (output, error)) awsjson.Operation {
	return func(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
		in, err := parse(r.Body)
		if err != nil {
			return dst, err
		}
		out, err := serve(ctx, in)
		if err != nil {
			if x := awsjson.ExceptionOf(err); x.Name == "ValidationException" {
				err = awsjson.NewException("InvalidInputException", "%s", x.Message)
			}
			return dst, err
		}
		if c, ok := out["CreateAccountStatus"].(creation); ok {
			r.RelatedResource = c.AccountId
		}
		body, err := json.Marshal(out)
		return append(dst, body...), err
	}
}

func (m *manager) organizationID() string { return "o-" + m.env.Account }

func (m *manager) arn(kind, id string) string {
	return arn.Format(awsjson.Organizations.Name, "", m.env.Account, strings.TrimSuffix(kind+"/"+m.organizationID()+"/"+id, "/"))
}

func (m *manager) cachedTags(id string) map[string]string {
	if a := m.env.Accounts.Member(id); a != nil {
		return a.Tags()
	}
	return nil
}

// shown describes a member account, or the management account for nil.
func (m *manager) shown(a *identity.Account) account {
	if a == nil {
		return account{Id: m.env.Account, Arn: m.arn("account", m.env.Account), Name: "management", Status: "ACTIVE", State: "ACTIVE", JoinedMethod: "INVITED"}
	}
	shown := account{
		Id: a.ID, Arn: m.arn("account", a.ID), Name: a.Name, Email: a.Email,
		Status: "ACTIVE", State: "ACTIVE", JoinedMethod: "CREATED", JoinedTimestamp: a.Created.Unix(),
	}
	if a.Closed {
		shown.Status, shown.State = "SUSPENDED", "CLOSED"
	}
	return shown
}

// find returns a member account, or nil for the management account. missing is the exception for any other ID.
func (m *manager) find(ctx context.Context, id, missing string) (*identity.Account, error) {
	d, err := m.read(ctx)
	if err != nil || id == m.env.Account {
		return nil, err
	}
	if d.Member(id) == nil {
		return nil, refusal(missing, "There is no account %.64q.", id)
	}
	return d.Member(id), nil
}

func succeeded(a *identity.Account) output {
	at := a.Created.Unix()
	return output{"CreateAccountStatus": creation{
		Id: requestPrefix + a.ID, State: "SUCCEEDED", AccountId: a.ID, AccountName: a.Name, RequestedTimestamp: at, CompletedTimestamp: at,
	}}
}

func failed(name string) output {
	return output{"CreateAccountStatus": creation{Id: requestPrefix + name, State: "FAILED", FailureReason: failures[name].reason}}
}

func (m *manager) createAccount(ctx context.Context, in *input) (output, error) {
	a, _, err := m.create(ctx, newAccount{name: in.AccountName, email: in.Email, role: cmp.Or(in.RoleName, defaultRole), tags: in.tags()})
	for name, f := range failures {
		if errors.Is(err, f.err) {
			return failed(name), nil
		}
	}
	if err != nil {
		return nil, err
	}
	return succeeded(a), nil
}

func (m *manager) describeCreation(ctx context.Context, in *input) (output, error) {
	d, err := m.read(ctx)
	if err != nil {
		return nil, err
	}
	switch id, ok := strings.CutPrefix(in.CreateAccountRequestId, requestPrefix); {
	case ok && d.Member(id) != nil:
		return succeeded(d.Member(id)), nil
	case ok && failures[id].err != nil:
		return failed(id), nil
	}
	return nil, refusal("CreateAccountStatusNotFoundException", "There is no request %.64q.", in.CreateAccountRequestId)
}

func (m *manager) describeAccount(ctx context.Context, in *input) (output, error) {
	a, err := m.find(ctx, in.AccountId, "AccountNotFoundException")
	return output{"Account": m.shown(a)}, err
}

func (m *manager) listAccounts(ctx context.Context, in *input) (output, error) {
	limit := *cmp.Or(in.MaxResults, new(maxPage))
	if limit < 1 || limit > maxPage {
		return nil, storage.Validationf("MaxResults must be between 1 and %d", maxPage)
	}
	d, err := m.read(ctx)
	if err != nil {
		return nil, err
	}
	page := []account{}
	for _, a := range append(d.Members(), nil) {
		if shown := m.shown(a); shown.Id > in.NextToken {
			page = append(page, shown)
		}
	}
	slices.SortFunc(page, func(a, b account) int { return cmp.Compare(a.Id, b.Id) })
	if len(page) > limit {
		return output{"Accounts": page[:limit], "NextToken": page[limit-1].Id}, nil
	}
	return output{"Accounts": page}, nil
}

func (m *manager) closeAccount(ctx context.Context, in *input) (output, error) {
	if in.AccountId == m.env.Account {
		return nil, refusal("ConstraintViolationException", "The management account cannot be closed.")
	}
	return output{}, m.close(ctx, in.AccountId)
}

func refuseRemoval(context.Context, *input) (output, error) {
	return nil, refusal("ConstraintViolationException", "An account cannot leave its deployment. Close it instead; in OpenTofu, set close_on_deletion.")
}

func (m *manager) describeOrganization(ctx context.Context, _ *input) (output, error) {
	return output{"Organization": output{
		"Id": m.organizationID(), "Arn": m.arn("organization", ""), "FeatureSet": "CONSOLIDATED_BILLING",
		"MasterAccountId": m.env.Account, "MasterAccountArn": m.arn("account", m.env.Account),
	}}, m.checkEnabled(ctx)
}

func (m *manager) listParents(ctx context.Context, in *input) (output, error) {
	_, err := m.find(ctx, in.ChildId, "ChildNotFoundException")
	return output{"Parents": []output{{"Id": rootID, "Type": "ROOT"}}}, err
}

func (m *manager) listTags(ctx context.Context, in *input) (output, error) {
	a, err := m.find(ctx, in.ResourceId, "TargetNotFoundException")
	tags := []tag{}
	if a != nil {
		all := a.Tags()
		for _, key := range slices.Sorted(maps.Keys(all)) {
			tags = append(tags, tag{key, all[key]})
		}
	}
	return output{"Tags": tags}, err
}

func (m *manager) changeTags(ctx context.Context, id string, set map[string]string, remove []string) (output, error) {
	switch a, err := m.find(ctx, id, "TargetNotFoundException"); {
	case err != nil:
		return nil, err
	case a == nil:
		return nil, storage.Validationf("only member accounts have tags")
	}
	if err := checkTags(set); err != nil {
		return nil, err
	}
	_, err := m.edit(ctx, id, func(d *identity.Draft) {
		for key, value := range set {
			d.Tag(key, value)
		}
		for _, key := range remove {
			d.Untag(key)
		}
	})
	return output{}, err
}
