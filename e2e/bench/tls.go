package main

import (
	"context"
	"crypto/tls"
	"path/filepath"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/certs"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
)

// Goal 13: TLS, for clients and between nodes, adds less than 20 % to the CPU time of a GetItem on persistent
// connections.

const tlsClients = 64

func durationOfTLS(l *lab) time.Duration { return 10*time.Second + l.durationOf(4) }

func measureTLS(ctx context.Context, l *lab) error {
	r, err := l.region(ctx, 3)
	if err != nil {
		return err
	}
	plain := endpointsOf(r)
	plain.name = "in plain text"
	secure, err := l.secureRegion(ctx, r.Name)
	if err != nil {
		return err
	}
	both := []endpoints{plain, secure}
	for _, e := range both {
		if err := e.createTable(ctx, table, hashed); err != nil {
			return err
		}
		if err := e.fill(ctx, l, l.keys, plainItem); err != nil {
			return err
		}
	}
	for _, kind := range []string{"strong", "eventual"} {
		get := func(c *caller) (string, func([]byte) error) {
			c.get(peer.Key(c.random.Uint64N(uint64(l.keys))), kind == "strong")
			return "GetItem", hasItem
		}
		var all []measurement
		for _, e := range both {
			all = append(all, l.one(e.name, tlsClients, processorOf(e.processes), e.callers(get)))
		}
		taken, err := l.inRounds(ctx, all)
		if err != nil {
			return err
		}
		l.beside("server CPU of a GetItem by TLS, "+kind, "µs", taken[secure.name], plain.name, taken[plain.name], nil, series.serverCPU, judge.Below(1.2))
	}
	return nil
}

// secureRegion starts three nodes of a region that speak TLS with clients and with each other.
func (l *lab) secureRegion(ctx context.Context, name string) (endpoints, error) {
	const deployment = "roundtable"
	dir, err := l.newDir("certificates")
	if err != nil {
		return endpoints{}, err
	}
	authority, err := certs.OpenAuthority(dir, deployment)
	if err != nil {
		return endpoints{}, err
	}
	certificate, key, err := authority.Issue(dir, name, deployment, []string{"127.0.0.1"}, 24*time.Hour)
	if err != nil {
		return endpoints{}, err
	}
	r, err := l.region(ctx, 3, "--tls-ca", filepath.Join(dir, "ca.pem"), "--tls-cert", certificate, "--tls-key", key,
		"--api-tls-cert", certificate, "--api-tls-key", key, "--ops-tls=false")
	if err != nil {
		return endpoints{}, err
	}
	e := endpointsOf(r)
	e.name, e.tls = "by TLS", &tls.Config{RootCAs: authority.Roots()}
	for i, url := range e.urls {
		e.urls[i] = "https" + strings.TrimPrefix(url, "http")
	}
	return e, nil
}
