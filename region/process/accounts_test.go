package process_test

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/iam"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/destination/kinesis"
	"github.com/roundtabledb/roundtable/region/destination/kinesis/kinesistest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// neighbors is an account with the table vault, and callers of other accounts whose own policies allow everything.
type neighbors struct {
	t      *testing.T
	node   *processtest.Node
	owner  processtest.Caller
	others []processtest.Caller
	// values has the owner's resources by $NAME.
	values map[string]string
}

// withNeighbors runs a test with a member account as the owner, and then with the management account.
func withNeighbors(t *testing.T, test func(*neighbors)) {
	for _, owner := range []string{"member", "management"} {
		t.Run(owner, func(t *testing.T) {
			t.Parallel()
			accounts := processtest.WithAccounts(t)
			processtest.Run(t, processtest.Options{Partitions: 1, Configure: func(c *process.Config) {
				accounts(c)
				c.MetricHistory, c.Profile, c.Destinations = true, true, downDestinations()
				c.Destinations.Kinesis = kinesis.Config{Client: &kinesistest.Service{}}
			}}, func(t *testing.T, d *processtest.Deployment) {
				w := &neighbors{t: t, node: d.At("eu"), owner: processtest.Operator}
				if w.others = append(w.others, w.member("shop")); owner == "member" {
					w.owner, w.others = w.member("bank"), append(w.others, w.developer())
				}
				w.values = map[string]string{"$TABLE": "vault", "$ARN": arn.Table("eu", w.owner.Account, "vault")}
				w.node.As(w.owner).CreateTable("vault")
				test(w)
			})
		})
	}
}

func (w *neighbors) member(name string) processtest.Caller {
	c := w.node.CreateAccount(name)
	for _, kind := range []string{"bucket", "function", "kinesis"} {
		if status, text := w.node.Operate(processtest.Operator, "POST /accounts/"+name+"/grant?name=*&kind="+kind); status != http.StatusOK {
			w.t.Fatal(text)
		}
	}
	return c
}

// developer returns a user of the management account who is no operator.
func (w *neighbors) developer() processtest.Caller {
	c, ctx, name := iam.NewFromConfig(w.node.Config(processtest.Operator)), w.t.Context(), "developer"
	must.Get(c.CreateUser(ctx, &iam.CreateUserInput{UserName: &name}))
	must.Get(c.PutUserPolicy(ctx, &iam.PutUserPolicyInput{UserName: &name, PolicyName: &name, PolicyDocument: new(`{"Statement":
		{"Effect": "Allow", "NotAction": ["roundtable:*", "organizations:*", "iam:*", "sts:*"], "Resource": "*"}}`)}))
	key := must.Get(c.CreateAccessKey(ctx, &iam.CreateAccessKeyInput{UserName: &name})).AccessKey
	return processtest.Caller{Account: processtest.Operator.Account, Key: *key.AccessKeyId, Secret: *key.SecretAccessKey}
}

func (w *neighbors) send(c processtest.Caller, target, body string) (int, string) {
	if !strings.HasPrefix(target, onLambda) {
		return w.node.Call(c, target, body)
	}
	parts := append(strings.SplitN(body, " ", 3), "")
	return w.node.Send(c, awsjson.Lambda.SigningName, parts[0]+" "+w.node.URL+parts[1], http.Header{}, parts[2])
}

var placeholder = regexp.MustCompile(`\$[A-Z]+`)

func (w *neighbors) expand(body string) string {
	return placeholder.ReplaceAllStringFunc(body, func(name string) string { return w.values[name] })
}

// spellings returns the ways in which another account might name the owner's resources.
func (w *neighbors) spellings(body string, other processtest.Caller) []string {
	asOwner, qualified := w.expand(body), w.owner.Account+":vault"
	inOwnAccount := strings.ReplaceAll(asOwner, ":"+w.owner.Account+":", ":"+other.Account+":")
	return slices.Compact(slices.Sorted(slices.Values([]string{
		asOwner, inOwnAccount, strings.ReplaceAll(inOwnAccount, "vault", qualified), w.expand(strings.ReplaceAll(body, "$TABLE", "$ARN")),
	})))
}

// checkHidden fails if a response has anything of the owner that the request lacks.
func (w *neighbors) checkHidden(request, response string) {
	w.t.Helper()
	secrets := []string{"vault", "s3cret", w.values["$UUID"]}
	if w.owner != processtest.Operator {
		secrets = append(secrets, w.owner.Account)
	}
	for _, secret := range secrets {
		if strings.Contains(response, secret) && !strings.Contains(request, secret) {
			w.t.Errorf("%s reveals %s: %s", request, secret, response)
		}
	}
}

func (w *neighbors) tryAsOthers(s accountStep) {
	for _, other := range w.others {
		for _, body := range w.spellings(s.body, other) {
			status, text := w.send(other, s.target, body)
			if w.checkHidden(s.target+body, text); status >= http.StatusInternalServerError || status < http.StatusBadRequest && !s.lists {
				w.t.Errorf("%s %s in another account: %d %s", s.target, body, status, text)
			}
			if !strings.Contains(body, "vault") || strings.Contains(s.body, "$ITERATOR") {
				continue
			}
			if _, missing := w.send(other, s.target, strings.ReplaceAll(body, "vault", "vaulx")); strings.ReplaceAll(missing, "vaulx", "vault") != text {
				w.t.Errorf("%s %s tells the table from a missing one:\n%s\n%s", s.target, body, text, missing)
			}
		}
	}
}

func (w *neighbors) runAsOwner(s accountStep) {
	status, text := w.send(w.owner, s.target, w.expand(s.body))
	if (status >= http.StatusBadRequest) != (s.fails != "") || !strings.Contains(text, s.fails) || strings.Contains(text, "AccessDenied") {
		w.t.Errorf("%s %s in its own account: %d %s", s.target, w.expand(s.body), status, text)
	}
	if regexp.MustCompile(`[^:]` + w.owner.Account + `:`).MatchString(text) {
		w.t.Errorf("%s shows a qualified name: %s", s.target, text)
	}
	if name, member, ok := strings.Cut(s.keep, " "); ok {
		found := regexp.MustCompile(`"` + member + `": ?"([^"]+)"`).FindStringSubmatch(text)
		if found == nil {
			w.t.Fatalf("%s has no %s: %s", s.target, member, text)
		}
		w.values[name] = found[1]
	}
	if verb := s.target[strings.IndexByte(s.target, '.')+1:]; !regexp.MustCompile(`^(Describe|List|Get)`).MatchString(verb) {
		time.Sleep(15 * time.Second) // for the background work
	}
}

// The others try each request first, while the owner's resources are in the state that it needs.
func TestNoOperationReachesAnotherAccount(t *testing.T) {
	t.Parallel()
	withNeighbors(t, func(w *neighbors) {
		for _, target := range w.node.AllTargets() {
			if strings.HasPrefix(target, awsjson.OrganizationsPrefix) {
				if _, text := w.node.Call(w.others[0], target, `{}`); !strings.Contains(text, "Only the management account") {
					w.t.Errorf("%s in a member account: %s", target, text)
				}
			} else if !slices.ContainsFunc(accountSteps, func(s accountStep) bool { return s.target == strings.TrimPrefix(target, awsjson.TargetPrefix) }) {
				w.t.Errorf("add %s to accountSteps", target)
			}
		}
		for _, s := range accountSteps {
			w.tryAsOthers(s)
			w.runAsOwner(s)
		}
	})
}

func TestNoRouteReachesAnotherAccount(t *testing.T) {
	t.Parallel()
	wildcard := regexp.MustCompile(`\{[a-z$.]+\}`)
	withNeighbors(t, func(w *neighbors) {
		w.node.As(w.owner).Put("vault", processtest.Item{"pk": processtest.S("s3cret")})
		time.Sleep(3 * time.Minute)
		for _, route := range w.node.AllRoutes() {
			if route.Class == opsguard.Public {
				continue
			}
			for _, table := range []string{"vault", w.owner.Account + ":vault"} {
				request := wildcard.ReplaceAllString(strings.ReplaceAll(route.Pattern, "{table}", table), "x")
				if route.IsPublic != nil {
					request += "?table=" + table
				}
				status, text := w.node.Operate(w.others[0], request)
				w.checkHidden(request, text)
				open := route.ForMembers || route.Class == opsguard.Filtered
				if !open && status != http.StatusForbidden || open && strings.Contains(request, "vault") == (status == http.StatusOK) {
					w.t.Errorf("%s in another account: %d %s", request, status, text)
				}
			}
		}
	})
}
