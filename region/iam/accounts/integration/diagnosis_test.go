package integration

import (
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/processtest"
)

func TestATeamDiagnosesItsOwnTables(t *testing.T) {
	withTeams(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}, func(t *testing.T, d *processtest.Deployment, shop, bank caller) {
		eu, us := d.At("eu"), d.At("us")
		eu.CreateTable("hidden-by-management")
		eu.As(bank).CreateTable("hidden-by-bank")
		eu.As(shop).CreateTable("orders")
		eu.As(shop).AddReplicas("orders", "us")
		d.Net.Cut("eu-1", "us-1")
		eu.As(shop).Put("orders", item("lost"))
		time.Sleep(time.Second)
		us.As(shop).Put("orders", item("won"))
		d.Net.HealAll()
		time.Sleep(time.Minute)

		idle := newUser(t, eu, shop, "idle")
		for route, want := range map[string]string{"/conflicts/NAME": `"lost"`, "/hot-keys/NAME?sample=1s": "{", "/partitions/NAME": "group"} {
			for _, name := range []string{"orders", shop.Account + ":orders"} {
				if status, text := eu.Operate(shop, "GET "+strings.Replace(route, "NAME", name, 1)); status != 200 || !strings.Contains(text, want) {
					t.Errorf("%s with %s: %d %s", route, name, status, text)
				}
			}
			for c, name := range map[caller]string{idle: "orders", bank: shop.Account + ":orders", shop: "hidden-by-management"} {
				if status, text := eu.Operate(c, "GET "+strings.Replace(route, "NAME", name, 1)); status == 200 {
					t.Errorf("%s with %s in account %s: %s", route, name, c.Account, text)
				}
			}
		}
		const onTables = `{"Effect": "Allow", "Action": "roundtable:*", "Resource": "arn:aws:dynamodb:*:*:table/orders"}`
		for c, want := range map[caller]int{
			newUser(t, eu, operator, "support", onTables): 403,
			newUser(t, eu, operator, "platform", onTables, `{"Effect": "Allow", "Action": "roundtable:AccessMemberAccounts", "Resource": "*"}`): 200,
		} {
			if status, text := eu.Operate(c, "GET /conflicts/"+shop.Account+":orders"); status != want {
				t.Errorf("a user of the management account got %d, want %d: %s", status, want, text)
			}
		}
		eu.As(bank).Put("hidden-by-bank", item("x"))
		_, text := eu.Operate(shop, "GET /usage?by=table")
		if contains(t, text, `"table":"orders"`); strings.Contains(text, "hidden") {
			t.Errorf("the team's usage shows another account: %s", text)
		}
		_, text = eu.Operate(shop, "GET /status")
		if contains(t, text, `"name": "orders"`, `"restricted": true`); strings.Contains(text, "hidden") || strings.Contains(text, bank.Account) {
			t.Errorf("the team's status shows another account: %s", text)
		}
		_, text = eu.Operate(operator, "GET /status")
		contains(t, text, bank.Account+":hidden-by-bank")
	})
}
