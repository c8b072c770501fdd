package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"

	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
)

func TestSimulatePrincipalPolicy(t *testing.T) {
	withTeams(t, processtest.Options{}, func(t *testing.T, d *processtest.Deployment, shop, bank caller) {
		eu, orders, appARN := d.At("eu"), tableARN(shop, "orders"), arn.IAM(shop.Account, "user/app")
		app := newUser(t, eu, shop, "app",
			`{"Effect": "Allow", "Action": ["dynamodb:GetItem", "dynamodb:DeleteTable"], "Resource": "*"}`,
			`{"Effect": "Deny", "Action": "dynamodb:DeleteTable", "Resource": "`+orders+`"}`,
			`{"Effect": "Allow", "Action": "dynamodb:PutItem", "Resource": "*", "Condition": {
				"ForAnyValue:StringEquals": {"dynamodb:LeadingKeys": "${aws:username}"}, "IpAddress": {"aws:SourceIp": "10.0.0.0/8"}}}`)
		type input = iam.SimulatePrincipalPolicyInput
		simulate := func(c caller, change func(*input)) string {
			in := &input{PolicySourceArn: &appARN, ResourceArns: []string{orders}, MaxItems: new(int32(3)),
				ActionNames: []string{"dynamodb:GetItem", "dynamodb:DeleteTable", "dynamodb:Scan", "dynamodb:PutItem"}}
			change(in)
			var results []string
			for pages := iam.NewSimulatePrincipalPolicyPaginator(iam.NewFromConfig(eu.Config(c)), in); pages.HasMorePages(); {
				out, err := pages.NextPage(t.Context())
				if err != nil {
					return err.Error()
				}
				for _, r := range out.EvaluationResults {
					results = append(results, fmt.Sprint(r.EvalDecision, r.MissingContextValues))
				}
			}
			return strings.ReplaceAll(strings.Join(results, ","), " [", "[")
		}
		entry := func(name string, values ...string) types.ContextEntry {
			return types.ContextEntry{ContextKeyName: &name, ContextKeyValues: values, ContextKeyType: types.ContextKeyTypeEnumStringList}
		}
		grant := document(`{"Effect": "Allow", "Principal": {"AWS": "` + appARN + `"}, "Action": ["dynamodb:GetItem", "dynamodb:Scan"], "Resource": "*"}`)
		leadingKeys := func(short, bytesOfLast int) func(*input) {
			values := append(slices.Repeat([]string{"app"}, short), strings.Repeat("x", bytesOfLast))
			return func(in *input) { in.ContextEntries = []types.ContextEntry{entry("dynamodb:LeadingKeys", values...)} }
		}
		for i, c := range []struct {
			caller
			change func(*input)
			want   string
		}{
			{shop, func(*input) {}, "allowed[],explicitDeny[],implicitDeny[],implicitDeny[aws:SourceIp dynamodb:LeadingKeys]"},
			{shop, func(in *input) {
				in.ContextEntries = []types.ContextEntry{entry("aws:SourceIp", "10.1.1.1"), entry("dynamodb:LeadingKeys", "other", "app")}
			}, "implicitDeny[],allowed[]"},
			{shop, func(in *input) {
				in.ContextEntries = []types.ContextEntry{entry("aws:SourceIp", "192.0.2.1"), entry("dynamodb:LeadingKeys", "app")}
			}, "implicitDeny[],implicitDeny[]"},
			{shop, func(in *input) {
				in.PolicyInputList = []string{*document(`{"Effect": "Deny", "Action": "dynamodb:GetItem", "Resource": "*"}`)}
			}, "explicitDeny[],explicitDeny[],"},
			{shop, func(in *input) { in.ResourcePolicy = grant }, "allowed[],explicitDeny[],allowed[],"},
			{shop, func(in *input) { in.ResourceArns[0] = tableARN(bank, "orders") }, "implicitDeny[],implicitDeny[],implicitDeny[],"},
			{shop, func(in *input) { in.ResourceArns[0], in.ResourcePolicy = tableARN(bank, "orders"), grant }, "allowed[],implicitDeny[],implicitDeny[],"},
			{shop, func(in *input) { in.PolicySourceArn = new(arn.IAM(shop.Account, "role/"+accessRole)) }, "allowed[],allowed[],allowed[],allowed[]"},
			{operator, func(in *input) {
				in.PolicySourceArn, in.ResourceArns = new(arn.IAM(operator.Account, "user/operator")), nil
			}, "allowed[],allowed[],allowed[],allowed[]"},
			{app, func(*input) {}, "AccessDenied"},
			{operator, func(*input) {}, "NoSuchEntity"},
			{bank, func(in *input) { in.PolicySourceArn = new(arn.IAM(shop.Account, "user/admin")) }, "NoSuchEntity"},
			{shop, func(in *input) { in.ResourceArns = slices.Repeat([]string{orders}, 251) }, "from 1 to 1000 combinations"},
			{shop, func(in *input) { in.ActionNames = []string{"dynamodb:*"} }, "ValidationError"},
			{shop, func(in *input) { in.PolicyInputList = []string{"{"} }, "InvalidInput"},
			{shop, func(in *input) { in.PolicyInputList = []string{strings.Repeat(" ", 33<<10)} }, "bytes together"},
			{shop, func(in *input) {
				in.ContextEntries = []types.ContextEntry{entry("aws:SourceIp", strings.Repeat("1", 5000))}
			}, "bytes of names and values"},
			{shop, leadingKeys(49, 256), "implicitDeny[aws:SourceIp]"},
			{shop, leadingKeys(50, 1), "50 values of up to 256 bytes"},
			{shop, leadingKeys(0, 257), "50 values of up to 256 bytes"},
			{shop, func(in *input) { in.ContextEntries = []types.ContextEntry{entry("aws:SourceVpc", "vpc-1")} }, "cannot be set"},
			{shop, func(in *input) { in.CallerArn = &appARN }, "does not support the parameter CallerArn"},
		} {
			if got := simulate(c.caller, c.change); !strings.Contains(got, c.want) {
				t.Errorf("case %d: got %s, want %s", i, got, c.want)
			}
		}
	})
}

func TestAccessKeyLastUsed(t *testing.T) {
	withTeams(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Durable: true}, func(t *testing.T, d *processtest.Deployment, shop, bank caller) {
		app := newUser(t, d.At("eu"), shop, "app")
		lastUsed := func(c caller, key string) string {
			out, err := iam.NewFromConfig(d.At("eu").Config(c)).GetAccessKeyLastUsed(t.Context(), &iam.GetAccessKeyLastUsedInput{AccessKeyId: &key})
			if err != nil {
				_, message, _ := strings.Cut(err.Error(), "RequestID")
				_, message, _ = strings.Cut(message, ", ")
				return strings.ReplaceAll(message, key, "KEY")
			}
			u := out.AccessKeyLastUsed
			text := fmt.Sprintln(*out.UserName, *u.ServiceName, *u.Region)
			if u.LastUsedDate != nil {
				text += time.Since(*u.LastUsedDate).Truncate(time.Minute).String() + " ago"
			}
			return text
		}
		expect(t, d.At("eu"), caller{Key: app.Key, Secret: "wrong"}, "ListTables", "{}", "InvalidSignature")
		if got := lastUsed(shop, app.Key); got != "app N/A N/A\n" {
			t.Errorf("an unused key: %s", got)
		}
		unknown := lastUsed(bank, "AKIAUNKNOWNUNKNOWN00")
		contains(t, unknown, "NoSuchEntity")
		for _, got := range []string{lastUsed(bank, app.Key), lastUsed(operator, app.Key), lastUsed(bank, operator.Key)} {
			if got != unknown {
				t.Errorf("another account's key: got %s, want %s", got, unknown)
			}
		}
		contains(t, lastUsed(operator, operator.Key), "operator iam eu")
		contains(t, lastUsed(app, shop.Key), "AccessDenied")

		time.Sleep(5 * time.Second)
		expect(t, d.At("us"), app, "ListTables", "{}", "AccessDenied")
		must.Succeed(t, d.At("us").Drain(t.Context()))
		d.Stop("us-1")
		contains(t, lastUsed(shop, app.Key), "ServiceFailure", "region us")
		d.Start("us-1")
		time.Sleep(time.Minute)
		contains(t, lastUsed(shop, app.Key), "app dynamodb us\n1m0s ago")

		for _, want := range []string{"0s ago", "8m0s ago", "\n0s ago"} {
			expect(t, d.At("eu"), app, "ListTables", "{}", "AccessDenied")
			contains(t, lastUsed(shop, app.Key), "app dynamodb eu", want)
			if want[0] != '\n' {
				time.Sleep(8 * time.Minute)
			}
		}

		_, text := d.At("us").Operate(operator, "POST /iam/enable?store=other&rename=true")
		contains(t, text, "other")
		contains(t, lastUsed(shop, app.Key), "ServiceFailure", "stopped sharing")
		d.At("eu").Operate(operator, "POST /iam/enable?accept-unshared=true")
		contains(t, lastUsed(shop, app.Key), "app dynamodb eu")

		count := func() int {
			return len(must.Get(d.At("eu").Env().System.List(t.Context(), "identities/key-use", systable.Range{})))
		}
		before := count()
		must.Get(iam.NewFromConfig(d.At("eu").Config(shop)).DeleteAccessKey(t.Context(), &iam.DeleteAccessKeyInput{UserName: new("app"), AccessKeyId: &app.Key}))
		contains(t, lastUsed(shop, app.Key), "NoSuchEntity")
		d.Stop("us-1")
		time.Sleep(15 * time.Minute)
		if after := count(); before != 4 || after != 3 {
			t.Errorf("%d keys had a record, and %d after one was deleted", before, after)
		}
	})
}
