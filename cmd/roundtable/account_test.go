package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
)

func TestAccountIDsKeepTheirZeros(t *testing.T) {
	value, _, err := loadYAML(t, "account-id: 001234567012\naccount-id-aliases: [000000000010, 111122223333]\n")
	must.Succeed(t, err)
	if id, aliases := value("account-id"), value("account-id-aliases"); id != "001234567012" || aliases != "[000000000010,111122223333]" {
		t.Errorf("the ID is %s, and the aliases are %s", id, aliases)
	}
}

func TestMalformedAccountIDsAreRefused(t *testing.T) {
	dir := t.TempDir()
	for _, command := range []string{"dev --in-memory --port 0", "init eu/1/a=h --dir " + dir, "serve --node-id a --region eu --any-credentials --data-dir " + dir} {
		if _, _, err := runCommand(t, command+" --account-id 1234567012"); !strings.Contains(fmt.Sprint(err), "12 digits") {
			t.Errorf("%s: %v", command, err)
		}
	}
	if _, _, err := runCommand(t, "dev --in-memory --port 0 --account-id-aliases 111122223333,shop"); !strings.Contains(fmt.Sprint(err), `"shop"`) {
		t.Errorf("an alias: %v", err)
	}
}

func TestInitKeepsTheAccountID(t *testing.T) {
	dir := t.TempDir()
	for _, args := range []string{"eu/1/a=h --account-id 001234567012", "eu/2/b=i --account-id 001234567012", "us/1/a=j"} {
		_, _, err := runCommand(t, "init --dir "+dir+" "+args)
		must.Succeed(t, err)
	}
	cmd := must.Get(parseCommand(t, "serve --config "+filepath.Join(dir, "nodes/us/a/node.yaml")))
	if got := cmd.Flag("account-id").Value.String(); got != "001234567012" {
		t.Errorf("a new region has account ID %s", got)
	}
	if _, _, err := runCommand(t, "init us/2/b=k --account-id 111122223333 --dir "+dir); !strings.Contains(fmt.Sprint(err), "cannot change") {
		t.Errorf("another ID: %v", err)
	}
}
