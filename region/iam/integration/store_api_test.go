package integration

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
)

func tags(pairs ...string) (all []types.Tag) {
	for i := 0; i < len(pairs); i += 2 {
		all = append(all, types.Tag{Key: &pairs[i], Value: &pairs[i+1]})
	}
	return all
}

func showTags(all []types.Tag) (text string) {
	for _, tag := range all {
		text += *tag.Key + "=" + *tag.Value + ";"
	}
	return text
}

func TestLifeOfAUser(t *testing.T) {
	runIdentityStore(t, processtest.Options{}, onlyAdmin, func(w *world) {
		c, ctx, name := w.iam("eu"), w.t.Context(), new("app")
		user := must.Get(c.CreateUser(ctx, &iam.CreateUserInput{UserName: name, Path: new("/shop/"), Tags: tags("Team", "a b", "x", "")})).User
		w.want(*user.Arn+" "+showTags(user.Tags), arnPrefix+"user/shop/app Team=a b;x=;")
		w.want(outcome(c.CreateUser(ctx, &iam.CreateUserInput{UserName: new("APP")})), "EntityAlreadyExists")
		w.want(outcome(c.CreateUser(ctx, &iam.CreateUserInput{UserName: new("a b")})), "ValidationError")
		w.want(outcome(c.CreateUser(ctx, &iam.CreateUserInput{UserName: new("b"), PermissionsBoundary: new(readOnly)})), "ValidationError")
		w.want(outcome(c.CreateUser(ctx, &iam.CreateUserInput{UserName: new("b"), Tags: tags("k", "", "K", "")})), "InvalidInput")
		w.want(outcome(c.CreateGroup(ctx, &iam.CreateGroupInput{GroupName: name})), "InvalidAction")
		w.want(fmt.Sprint(w.users("eu")), "[admin app]")

		must.Get(c.TagUser(ctx, &iam.TagUserInput{UserName: name, Tags: tags("team", "shop")}))
		must.Get(c.UntagUser(ctx, &iam.UntagUserInput{UserName: name, TagKeys: []string{"X"}}))
		w.want(showTags(must.Get(c.ListUserTags(ctx, &iam.ListUserTagsInput{UserName: name})).Tags), "team=shop;")

		key, second := w.addKey("eu", "app"), w.addKey("eu", "app")
		w.want(outcome(c.CreateAccessKey(ctx, &iam.CreateAccessKeyInput{UserName: name})), "LimitExceeded")
		caller := must.Get(sts.NewFromConfig(w.config("eu", key)).GetCallerIdentity(ctx, nil))
		w.want(*caller.Arn+*caller.UserId, *user.Arn+*user.UserId)
		w.wantAt(key, denied, "eu")
		must.Get(c.AttachUserPolicy(ctx, &iam.AttachUserPolicyInput{UserName: name, PolicyArn: new(readOnly)}))
		w.wantAt(key, ok, "eu")
		deny := policyOf(statement("Deny", "dynamodb:List*", "*", `,"Condition":{"StringEquals":{"aws:PrincipalTag/Team":["shop","a b+"]}}`))
		must.Get(c.PutUserPolicy(ctx, &iam.PutUserPolicyInput{UserName: name, PolicyName: new("deny"), PolicyDocument: deny}))
		w.wantAt(key, denied, "eu")
		w.want(must.Get(url.PathUnescape(*must.Get(c.GetUserPolicy(ctx, &iam.GetUserPolicyInput{UserName: name, PolicyName: new("deny")})).PolicyDocument)), *deny)

		must.Get(c.UpdateUser(ctx, &iam.UpdateUserInput{UserName: name, NewUserName: new("web"), NewPath: new("/")}))
		w.want(outcome(c.GetUser(ctx, &iam.GetUserInput{UserName: name})), "NoSuchEntity")
		name = new("web")
		for _, remove := range []func() string{
			func() string { return w.deleteKey("eu", "web", key) },
			func() string { return w.deleteKey("eu", "web", second) },
			func() string {
				return outcome(c.DeleteUserPolicy(ctx, &iam.DeleteUserPolicyInput{UserName: name, PolicyName: new("deny")}))
			},
			func() string {
				return outcome(c.DetachUserPolicy(ctx, &iam.DetachUserPolicyInput{UserName: name, PolicyArn: new(readOnly)}))
			},
		} {
			w.want(outcome(c.DeleteUser(ctx, &iam.DeleteUserInput{UserName: name})), "DeleteConflict")
			w.want(remove()+" "+remove(), "ok NoSuchEntity")
		}
		w.want(outcome(c.DeleteUser(ctx, &iam.DeleteUserInput{UserName: name})), ok)

		audit := string(must.Get(os.ReadFile(w.path("eu-1", "audit"))))
		w.wantText(audit, `"operation":"CreateAccessKey","resource":"`+*user.Arn+`","relatedResource":"`+key.AccessKeyID, `"eventSource":"iam.amazonaws.com"`)
		w.wantNoSecret(key, "the audit log", audit)
	})
}

func TestVersionsOfAManagedPolicy(t *testing.T) {
	runIdentityStore(t, processtest.Options{}, onlyAdmin, func(w *world) {
		c, ctx := w.iam("eu"), w.t.Context()
		key := w.addUser("eu", "app", allow("sts:AssumeRole"))
		for document, want := range map[*string]string{
			policyOf(statement("Deny", "dynamdb:Scan", "*", "")): "MalformedPolicyDocument",
			policyOf(statement("Deny", "iam:Attach*", "*", `,"Condition":{"ArnEquals":{"iam:PolicyARN":"arn:aws:iam::111122223333:policy/p"}}`)): "MalformedPolicyDocument",
			new("{"): "MalformedPolicyDocument", policyOf(statement("Deny", "dynamodb:Scn", "*", "")): "MalformedPolicyDocument",
			policyOf(statement("Deny", "iam:DeleteUser", "arn:aws:iam::111122223333:user/app", "")): "MalformedPolicyDocument",
			policyOf(statement("Allow", "*", "arn:aws:s3:::"+strings.Repeat("x", 6144), "")):        "LimitExceeded",
		} {
			w.want(outcome(c.CreatePolicy(ctx, &iam.CreatePolicyInput{PolicyName: new("p"), PolicyDocument: document})), want)
		}
		must.Get(c.CreatePolicy(ctx, &iam.CreatePolicyInput{PolicyName: new("dax"), PolicyDocument: policyOf(statement("Deny", "dax:Scan", "*", ""))}))
		arn := must.Get(c.CreatePolicy(ctx, &iam.CreatePolicyInput{PolicyName: new("p"), Path: new("/a/"), PolicyDocument: allow("dynamodb:Scan")})).Policy.Arn
		must.Get(c.AttachUserPolicy(ctx, &iam.AttachUserPolicyInput{UserName: new("app"), PolicyArn: arn}))
		add := func(asDefault bool) string {
			return outcome(c.CreatePolicyVersion(ctx, &iam.CreatePolicyVersionInput{PolicyArn: arn, PolicyDocument: allow("*"), SetAsDefault: asDefault}))
		}
		remove := func(id string) string {
			return outcome(c.DeletePolicyVersion(ctx, &iam.DeletePolicyVersionInput{PolicyArn: arn, VersionId: &id}))
		}
		w.want(add(false)+add(false)+add(false), "okokok")
		w.wantAt(key, denied, "eu")
		w.want(add(true)+" "+add(true)+" "+remove("v5"), "ok LimitExceeded DeleteConflict")
		w.wantAt(key, ok, "eu")
		must.Get(c.SetDefaultPolicyVersion(ctx, &iam.SetDefaultPolicyVersionInput{PolicyArn: arn, VersionId: new("v1")}))
		w.wantAt(key, denied, "eu")
		w.want(remove("v5")+add(false), "okok")
		listed := ""
		for pages := iam.NewListPolicyVersionsPaginator(c, &iam.ListPolicyVersionsInput{PolicyArn: arn, MaxItems: new(int32(2))}); pages.HasMorePages(); {
			for _, v := range must.Get(pages.NextPage(ctx)).Versions {
				listed += *v.VersionId
			}
		}
		w.want(listed, "v6v4v3v2v1")

		attached := must.Get(c.ListPolicies(ctx, &iam.ListPoliciesInput{OnlyAttached: true})).Policies
		holders := must.Get(c.ListEntitiesForPolicy(ctx, &iam.ListEntitiesForPolicyInput{PolicyArn: arn})).PolicyUsers
		w.want(fmt.Sprint(len(attached), *attached[0].AttachmentCount, *attached[0].Arn, *holders[0].UserName), "1 1"+arnPrefix+"policy/a/papp")
		for _, id := range []string{"v2", "v3", "v4", "v6"} {
			w.want(remove(id), ok)
		}
		w.want(outcome(c.DeletePolicy(ctx, &iam.DeletePolicyInput{PolicyArn: arn})), "DeleteConflict")
		must.Get(c.DetachUserPolicy(ctx, &iam.DetachUserPolicyInput{UserName: new("app"), PolicyArn: arn}))
		w.want(outcome(c.DeletePolicy(ctx, &iam.DeletePolicyInput{PolicyArn: arn})), ok)
		w.want(outcome(c.DeletePolicy(ctx, &iam.DeletePolicyInput{PolicyArn: new(readOnly)})), "AccessDenied")
	})
}

func TestLimitedKeys(t *testing.T) {
	runIdentityStore(t, processtest.Options{}, onlyAdmin, func(w *world) {
		ctx := w.t.Context()
		const team = arnPrefix + "user/team/*"
		c := w.iamAs("eu", w.addUser("eu", "lead", policyOf(
			statement("Allow", "iam:*AccessKey*", arnPrefix+"user/${aws:username}", ""),
			statement("Allow", "iam:*teUser", team, ""),
			statement("Allow", "iam:TagUser", team, `,"Condition":{"StringEquals":{"aws:RequestTag/team":"shop"}}`),
			statement("Allow", "iam:AttachUserPolicy", team, `,"Condition":{"StringEquals":{"iam:ResourceTag/team":"shop"}}`),
			statement("Deny", "iam:AttachUserPolicy", "*", `,"Condition":{"ArnLike":{"iam:PolicyARN":"arn:aws:iam::aws:policy/Admin*"}}`),
		)))
		create := func(path, name string, with ...string) string {
			return outcome(c.CreateUser(ctx, &iam.CreateUserInput{Path: &path, UserName: &name, Tags: tags(with...)}))
		}
		attach := func(user, policy string) string {
			return outcome(c.AttachUserPolicy(ctx, &iam.AttachUserPolicyInput{UserName: &user, PolicyArn: &policy}))
		}
		const no = "AccessDenied"
		w.want(outcome(c.CreateAccessKey(ctx, &iam.CreateAccessKeyInput{})), ok)
		w.want(outcome(c.CreateAccessKey(ctx, &iam.CreateAccessKeyInput{UserName: new("admin")})), no)
		w.want(outcome(c.ListAccessKeys(ctx, &iam.ListAccessKeysInput{UserName: new("nobody")})), no)
		w.want(outcome(c.ListUsers(ctx, &iam.ListUsersInput{})), no)
		w.want(create("/", "a")+" "+create("/team/", "a", "team", "other"), no+" "+no)
		w.want(create("/team/", "a", "team", "shop")+create("/team/", "b"), "okok")
		w.want(attach("a", readOnly)+" "+attach("b", readOnly), "ok "+no)
		w.want(attach("a", "arn:aws:iam::aws:policy/AdministratorAccess"), no)
		w.want(outcome(c.UpdateUser(ctx, &iam.UpdateUserInput{UserName: new("b"), NewPath: new("/")})), no)
		w.want(outcome(c.UpdateUser(ctx, &iam.UpdateUserInput{UserName: new("lead"), NewPath: new("/team/")})), no)
		w.want(outcome(c.UpdateUser(ctx, &iam.UpdateUserInput{UserName: new("b"), NewUserName: new("c")})), ok)
	})
}

func TestPathDoesNotHideTheAccount(t *testing.T) {
	runIdentityStore(t, processtest.Options{}, onlyAdmin, func(w *world) {
		w.addRole("eu", "/", "ops") // it trusts the account
		key := w.addUser("eu", "app", allow("*"))
		must.Get(w.iam("eu").UpdateUser(w.t.Context(), &iam.UpdateUserInput{UserName: new("app"), NewPath: new("/x:oidc-provider/")}))
		w.want(outcome(w.assume("eu", key, "role/ops")), ok)
	})
}

func TestRoleForAnAWSService(t *testing.T) {
	runIdentityStore(t, processtest.Options{}, onlyAdmin, func(w *world) {
		c, ctx, name := w.iam("eu"), w.t.Context(), new("function")
		must.Get(c.CreateRole(ctx, &iam.CreateRoleInput{RoleName: name, AssumeRolePolicyDocument: trusting(`{"Service":"lambda.amazonaws.com"}`)}))
		w.want(outcome(w.assume("eu", admin, "role/function")), "AccessDenied")
		w.want(outcome(c.UpdateAssumeRolePolicy(ctx, &iam.UpdateAssumeRolePolicyInput{RoleName: name, PolicyDocument: allow("*")})), "MalformedPolicyDocument")
		must.Get(c.UpdateAssumeRolePolicy(ctx, &iam.UpdateAssumeRolePolicyInput{RoleName: name, PolicyDocument: trusting(`{"AWS":"` + arnPrefix + `user/admin"}`)}))
		w.want(outcome(w.assume("eu", admin, "role/function")), ok)
		must.Get(c.UpdateRole(ctx, &iam.UpdateRoleInput{RoleName: name, Description: new("<é>"), MaxSessionDuration: new(int32(7200))}))
		role := must.Get(c.GetRole(ctx, &iam.GetRoleInput{RoleName: name})).Role
		w.want(fmt.Sprint(*role.Description, *role.MaxSessionDuration), "<é>7200")
	})
}

func TestFilePoliciesMayNameStoredUsers(t *testing.T) {
	file := fileWith(0, `"Roles": {"ops": {"AssumeRolePolicyDocument": `+*trusting(`{"AWS":"` + arnPrefix + `user/app"}`)+`}}, `)
	runIdentityStore(t, processtest.Options{}, onlyAdmin, func(w *world) {
		app := w.addUser("eu", "app", allow("dynamodb:Scan"))
		w.replaceFile(file, "eu-1")
		w.want(outcome(w.assume("eu", app, "role/ops")), ok)
		warns := func() bool { return strings.Contains(w.operate("eu", http.MethodGet, "/production"), "does not exist") }
		enabled := warns()
		w.operate("eu", http.MethodPost, "/iam/disable")
		w.want(fmt.Sprint(enabled, warns()), "false true")
	})
}

func TestSignaturesForTheGlobalRegion(t *testing.T) {
	runIdentityStore(t, processtest.Options{}, onlyAdmin, func(w *world) {
		for region, want := range map[string]string{"us-east-1": ok, "eu": ok, "ap-south-1": "SignatureDoesNotMatch"} {
			config := w.config("eu", admin)
			config.Region = region
			w.want(outcome(iam.NewFromConfig(config).GetUser(w.t.Context(), &iam.GetUserInput{})), want)
			if region == "us-east-1" {
				w.want(outcome(sts.NewFromConfig(config).GetCallerIdentity(w.t.Context(), nil)), "SignatureDoesNotMatch")
			}
		}
	})
}
