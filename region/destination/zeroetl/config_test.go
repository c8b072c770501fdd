package zeroetl

import (
	"strings"
	"testing"
)

func TestConfig(t *testing.T) {
	const a, b = "a=postgres://u@127.0.0.1/d?sslmode=disable", "b=redshift://u@127.0.0.1/d?sslmode=disable"
	if all, err := (Config{URLs: []string{a + ",\n" + b}}).endpoints(); err != nil || len(all) != 2 {
		t.Errorf("got %d warehouses, %v", len(all), err)
	}
	for _, c := range []Config{
		{URLs: []string{"postgres://u:secret@db/d?sslmode=disable"}},
		{URLs: []string{"a=postgres://u:secret,secret@db/d"}},
		{URLs: []string{"a=postgres://u:secret@db/d"}},
		{URLs: []string{a, a}},
		{URLs: []string{"a=postgres://u@db/d?sslmode=sometimes"}},
		{URLs: []string{a}, PasswordFiles: []string{"a=secret"}},
		{URLs: []string{a}, PasswordFiles: []string{"secret"}},
		{URLs: []string{a}, PasswordFiles: []string{"secret=="}},
	} {
		if _, err := c.endpoints(); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%v: %v", c, err)
		}
	}
}

func TestStoredErrorsOfOlderNodesAreRedacted(t *testing.T) {
	const withheld = "the message may quote an item, and is withheld"
	for stored, want := range map[string]string{
		`ERROR: invalid input: "secret" (SQLSTATE 22P02)`: withheld + " (SQLSTATE 22P02)",
		"ERROR: " + strings.Repeat("secret", 165):         withheld,
		"ERROR: lock timeout (SQLSTATE 55P03)":            "ERROR: lock timeout (SQLSTATE 55P03)",
	} {
		i := Integration{Status: Status{LastError: stored}}
		if got := i.describe(i.LeaseExpires).LastError; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
