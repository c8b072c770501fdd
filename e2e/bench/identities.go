package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cmd/operations"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// Goal 58: a request takes no more CPU time with 10,000 stored keys than with one key in the credentials file.

const storedKeys, identityClients = 10_000, 64

func durationOfIdentities(l *lab) time.Duration { return 30*time.Second + l.durationOf(3) }

func measureIdentities(ctx context.Context, l *lab) error {
	few, err := l.regionWithUsers(ctx, 1, false)
	if err != nil {
		return err
	}
	many, err := l.regionWithUsers(ctx, storedKeys, true)
	if err != nil {
		return err
	}
	// Each client derives a signing key for each request, so that the clients take the same CPU time in all cases.
	using := func(name string, e endpoints, keys int) measurement {
		return l.one(name, identityClients, processorOf(e.processes), e.callers(func(c *caller) (string, func([]byte) error) {
			c.UseKey(keyOfUser(c.random.IntN(keys)))
			c.get(peer.Key(c.random.Uint64N(uint64(l.keys))), false)
			return "GetItem", hasItem
		}))
	}
	const baseline, one, all = "a key in the file", "one of 10,000 stored keys", "all of 10,000 stored keys"
	taken, err := l.inRounds(ctx, []measurement{using(baseline, few, 1), using(one, many, 1), using(all, many, storedKeys)})
	if err != nil {
		return err
	}
	for _, name := range []string{one, all} {
		l.beside("CPU per GetItem with "+name, "µs", taken[name], baseline, taken[baseline], nil, series.serverCPU, judge.AtMost(1.05))
	}
	return nil
}

func keyOfUser(n int) (id, secret string) {
	return fmt.Sprintf("AKIA%016d", n), fmt.Sprintf("secret-%033d", n)
}

// usersFile has the benchmark's own user and n others, each with a policy of its own.
func usersFile(n int) []byte {
	user := func(name, id, secret string) string {
		return fmt.Sprintf(`%q: {"AccessKeys": [{"AccessKeyId": %q, "SecretAccessKey": %q}],
			"Policies": [{"Statement": {"Effect": "Allow", "Action": "dynamodb:*", "Resource": "arn:aws:dynamodb:*:*:table/*"}}]}`, name, id, secret)
	}
	users := []string{user("bench", server.AccessKey, server.SecretKey)}
	for i := range n {
		id, secret := keyOfUser(i)
		users = append(users, user(fmt.Sprint("user", i), id, secret))
	}
	return []byte(`{"Users": {` + strings.Join(users, ",") + `}}`)
}

// regionWithUsers starts a region of three nodes with a filled table. Its users are in the file, or else stored.
func (l *lab) regionWithUsers(ctx context.Context, users int, stored bool) (endpoints, error) {
	dir, err := l.newDir("users")
	if err != nil {
		return endpoints{}, err
	}
	file := filepath.Join(dir, "users.json")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return endpoints{}, err
	}
	if err := os.WriteFile(file, usersFile(users), 0o600); err != nil {
		return endpoints{}, err
	}
	r, err := l.region(ctx, 3, "--credentials", file)
	if err != nil {
		return endpoints{}, err
	}
	e := endpointsOf(r)
	if err := e.createTable(ctx, table, hashed); err != nil {
		return endpoints{}, err
	}
	if stored {
		if err := moveUsersToStore(ctx, r, file); err != nil {
			return endpoints{}, err
		}
	}
	e = endpointsOf(r) // the processes may have changed
	return e, e.fill(ctx, l, l.keys, plainItem)
}

func moveUsersToStore(ctx context.Context, r *server.Region, file string) error {
	for _, path := range []string{"/iam/enable", "/iam/import?keep=bench"} {
		if err := operations.Read(ctx, http.MethodPost, r.Nodes[0].OperationsURL(), path, new(any)); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	if err := r.Kill(); err != nil {
		return err
	}
	if err := os.WriteFile(file, usersFile(0), 0o600); err != nil {
		return err
	}
	return r.Start(ctx)
}
