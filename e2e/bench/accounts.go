package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/iam"
	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
	"github.com/roundtabledb/roundtable/region/iam/accounts"
)

// accounts: a request costs at most 5 % more CPU time with 100 accounts of 10 tables than with one account of 1,000.
// While one account offers ten times its quota, another gets no rejection, and at most twice its p99.

const (
	teams, tablesPerTeam, itemsPerTeamTable = 100, 10, 10
	// noisyQuota is in write units per second.
	noisyQuota = 500
)

var accountWorkloads = []string{"PutItem", "GetItem"}

func durationOfAccounts(l *lab) time.Duration {
	return l.durationOf(len(accountWorkloads)+2) + time.Duration(l.rounds+1)*time.Minute
}

// tenants has the endpoints of a region with the key of each team.
type tenants []endpoints

func teamTable(team, n int) string { return fmt.Sprintf("team%d-%d", team, n) }

// startTenants gives each team an account, or else a share of the tables of one stored user.
func (l *lab) startTenants(ctx context.Context, count int, withAccounts bool) (tenants, error) {
	r, err := l.region(ctx, 1, "--identity-store=benchmark", noLoadSplits)
	if err != nil {
		return nil, err
	}
	shared := endpointsOf(r)
	if err := shared.useStoredUser(ctx); err != nil {
		return nil, err
	}
	all := make(tenants, count)
	for team := range all {
		l.progress.say("the tables of team %d", team+1)
		e := &all[team]
		if *e = shared; withAccounts {
			a, err := l.account(ctx, r, "create", fmt.Sprint("team", team))
			if e.accessKey, e.secretKey = a.AccessKeyID, a.SecretAccessKey; err != nil {
				return nil, err
			}
		}
		var tables errgroup.Group
		for n := range tablesPerTeam {
			tables.Go(func() error { return e.createTable(ctx, teamTable(team, n)) })
		}
		if err := tables.Wait(); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// useStoredUser replaces the key with that of a user who has the same policy as an account's administrator.
func (e *endpoints) useStoredUser(ctx context.Context) error {
	o, name := e.client(0).Options(), "admin"
	c := iam.New(iam.Options{Region: o.Region, BaseEndpoint: o.BaseEndpoint, Credentials: o.Credentials})
	_, errUser := c.CreateUser(ctx, &iam.CreateUserInput{UserName: &name})
	_, errPolicy := c.AttachUserPolicy(ctx, &iam.AttachUserPolicyInput{UserName: &name, PolicyArn: new("arn:aws:iam::aws:policy/AdministratorAccess")})
	out, err := c.CreateAccessKey(ctx, &iam.CreateAccessKeyInput{UserName: &name})
	if err := errors.Join(errUser, errPolicy, err); err != nil {
		return err
	}
	e.accessKey, e.secretKey = *out.AccessKey.AccessKeyId, *out.AccessKey.SecretAccessKey
	return nil
}

// account runs a subcommand of roundtable account.
func (l *lab) account(ctx context.Context, r *server.Region, arguments ...string) (a accounts.Description, _ error) {
	cmd := exec.CommandContext(ctx, l.binary, "account")
	cmd.Args = append(append(cmd.Args, arguments...), "--json", "--endpoint", "http://"+r.Nodes[0].Operations)
	cmd.Env = []string{"AWS_ACCESS_KEY_ID=" + server.AccessKey, "AWS_SECRET_ACCESS_KEY=" + server.SecretKey, "AWS_EC2_METADATA_DISABLED=true"}
	out, err := cmd.CombinedOutput()
	if err != nil {
		return a, fmt.Errorf("roundtable account: %w: %s", err, out)
	}
	return a, json.Unmarshal(out, &a)
}

// client opens a client of one team, which uses all that team's tables.
func (all tenants) client(team int, operation string) (load.Client, error) {
	return all[team].callers(func(c *caller) (string, func([]byte) error) {
		name, key := teamTable(team, c.random.IntN(tablesPerTeam)), fmt.Sprint("item", c.random.IntN(itemsPerTeamTable))
		if operation == "PutItem" {
			c.put(name, key)
		} else {
			fmt.Fprintf(&c.body, `{"TableName":%q,"Key":{"pk":{"S":%q}}}`, name, key)
		}
		return operation, anything
	})(team)
}

func measureAccounts(ctx context.Context, l *lab) error {
	start := func(variants []bool) (regions []tenants, _ error) {
		for _, withAccounts := range variants {
			all, err := l.startTenants(ctx, teams, withAccounts)
			if err != nil {
				return nil, err
			}
			regions = append(regions, all)
		}
		return regions, nil
	}
	taken, err := atOnce(l, []bool{true, false}, accountWorkloads, start, func(all tenants, workload int) (load.Sample, error) {
		o := processorOf(all[0].processes)
		o.Clients, o.WarmUp, o.Duration = teams, l.warmUp, l.duration
		return load.Run(ctx, o, func(team int) (load.Client, error) { return all.client(team, accountWorkloads[workload]) })
	})
	if err != nil {
		return err
	}
	for i, workload := range accountWorkloads {
		l.beside("CPU per "+workload+" with 100 accounts", "µs", taken[i][true], "one account", taken[i][false], nil, series.serverCPU, judge.AtMost(1.05))
	}
	return measureNoisyAccount(ctx, l)
}

func measureNoisyAccount(ctx context.Context, l *lab) error {
	all, err := l.startTenants(ctx, 2, true)
	if err != nil {
		return err
	}
	if _, err := l.account(ctx, all[0].nodes, "quota", "team0", fmt.Sprint("--write-units=", noisyQuota)); err != nil {
		return err
	}
	d := time.Duration(l.rounds) * l.duration
	quiet := func() (load.Sample, error) {
		return load.Run(ctx, load.Options{Clients: 1, WarmUp: l.warmUp, Duration: d}, func(int) (load.Client, error) { return all.client(1, "PutItem") })
	}
	alone, err := quiet()
	if err != nil {
		return err
	}
	var offered atomic.Int64
	var noise errgroup.Group
	noise.Go(func() error { return all.offer(ctx, 10*noisyQuota, l.warmUp+d, &offered) })
	beside, err := quiet()
	if err := errors.Join(err, noise.Wait()); err != nil {
		return err
	}
	l.report(l.ratioRow("puts that the noisy account offers", "op/s", float64(offered.Load())/(l.warmUp+d).Seconds(), "its quota", noisyQuota, judge.Target{}))
	l.report(l.ratioRow("PutItem beside a noisy account: p99", "ms", beside.P99, "alone", alone.P99, judge.AtMost(2)))
	l.reportFailures("PutItem beside a noisy account", beside)
	return nil
}

// offer sends the first team's puts at a rate, whatever becomes of them.
func (all tenants) offer(ctx context.Context, perSecond int, d time.Duration, sent *atomic.Int64) error {
	const clients = 100
	interval := clients * time.Second / time.Duration(perSecond)
	_, err := load.Run(ctx, load.Options{Clients: clients, Duration: d}, func(n int) (load.Client, error) {
		c, err := all.client(0, "PutItem")
		return &noisyClient{Client: c, next: time.Now().Add(interval * time.Duration(n) / clients), interval: interval, sent: sent}, err
	})
	return err
}

type noisyClient struct {
	load.Client
	next     time.Time
	interval time.Duration
	sent     *atomic.Int64
}

// Do implements load.Client.
func (c *noisyClient) Do(ctx context.Context) error {
	time.Sleep(time.Until(c.next))
	c.next = c.next.Add(c.interval)
	c.sent.Add(1)
	_ = c.Client.Do(ctx) // most are rejected
	return nil
}
