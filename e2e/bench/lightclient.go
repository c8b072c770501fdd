package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
)

// The light client of isolation is a process of its own, so that it does not queue behind the goroutines of
// the heavy load. It has the same address, which is the worst case for the pacing of connections.

const (
	lightCommand = "light-client"
	lightItems   = 200
	// lightTableRate and healthCheckRate are per second and operation.
	lightTableRate  = 50
	healthCheckRate = 3
	// tableOperations is how many of lightOperations use the light table.
	tableOperations = 2
)

var lightOperations = [...]string{"GetItem", "PutItem", "health check on the operations port", "health check on the API port"}

// lightOptions is what lightCommand reads.
type lightOptions struct {
	Duration                     time.Duration
	API, Operations              []string
	CAFile, AccessKey, SecretKey string
}

// lightResults is what it prints.
type lightResults [len(lightOperations)]lightResult

type lightResult struct {
	P50, P99 float64
	Errors   int64
	First    string
}

func (r lightResult) sample() load.Sample {
	return load.Sample{P50: r.P50, P99: r.P99, Errors: r.Errors, First: errors.New(r.First)}
}

// fillLightTable also wakes the table's partitions, which would otherwise raise the p99 that follows.
func (e *endpoints) fillLightTable(ctx context.Context) error {
	c, err := e.wire(0)
	if err != nil {
		return err
	}
	defer c.Close()
	for i := 0; i < lightItems && err == nil; i++ {
		err = retry(ctx, func() error {
			_, err := c.Call(ctx, "PutItem", fmt.Appendf(nil, `{"TableName":%q,"Item":%s}`, otherTable, plainItem(i)))
			return err
		})
	}
	return err
}

func (t *loadedRegion) lightLoad(ctx context.Context, d time.Duration) (results lightResults, err error) {
	o := lightOptions{Duration: d, API: t.urls, CAFile: t.caFile, AccessKey: t.accessKey, SecretKey: t.secretKey}
	for _, n := range t.nodes.Nodes {
		o.Operations = append(o.Operations, n.OperationsURL())
	}
	in, err := json.Marshal(o)
	if err != nil {
		return results, err
	}
	client := exec.CommandContext(ctx, t.lab.self, lightCommand)
	client.Stdin, client.Stderr = bytes.NewReader(in), os.Stderr
	out, err := client.Output()
	if err != nil {
		return results, fmt.Errorf("%s: %w", lightCommand, err)
	}
	err = json.Unmarshal(out, &results)
	return results, err
}

func runLightClient(ctx context.Context) error {
	var o lightOptions
	if err := json.NewDecoder(os.Stdin).Decode(&o); err != nil {
		return err
	}
	e := endpoints{urls: o.API, region: resourceRegionName, accessKey: o.AccessKey, secretKey: o.SecretKey}
	if o.CAFile != "" {
		ca, err := os.ReadFile(o.CAFile)
		if err != nil {
			return err
		}
		e.tls = &tls.Config{RootCAs: x509.NewCertPool()}
		e.tls.RootCAs.AppendCertsFromPEM(ca)
	}
	clients := [len(lightOperations)]func(int) (load.Client, error){
		e.callers(func(c *caller) (string, func([]byte) error) {
			fmt.Fprintf(&c.body, `{"TableName":%q,"Key":{"pk":{"S":%q}},"ConsistentRead":true}`, otherTable, peer.Key(c.random.Uint64N(lightItems)))
			return "GetItem", hasItem
		}),
		e.callers(func(c *caller) (string, func([]byte) error) {
			c.put(otherTable, peer.Key(c.random.Uint64N(lightItems)))
			return "PutItem", anything
		}),
		healthChecks(o.Operations, e.tls), healthChecks(o.API, e.tls),
	}
	var results lightResults
	var operations sync.WaitGroup
	for i, open := range clients {
		rate := float64(lightTableRate)
		if i >= tableOperations {
			rate = healthCheckRate
		}
		operations.Go(func() {
			loop.Sleep(ctx, time.Duration(i)*time.Second/lightTableRate/2) // reads and writes alternate
			stop := steadily(ctx, rate, 8*len(o.API), open)
			loop.Sleep(ctx, o.Duration)
			s := stop()
			results[i] = lightResult{s.P50, s.P99, s.Errors, fmt.Sprint(s.First)}
		})
	}
	operations.Wait()
	return errors.Join(ctx.Err(), json.NewEncoder(os.Stdout).Encode(results))
}

// healthChecks returns clients that open a connection for each check, as a load balancer does.
func healthChecks(urls []string, secure *tls.Config) func(int) (load.Client, error) {
	client := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{TLSClientConfig: secure, DisableKeepAlives: true}}
	return func(n int) (load.Client, error) {
		url := urls[n%len(urls)] + "/readyz?strong=ignore"
		return load.Func(func(context.Context) error {
			response, err := client.Get(url)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			if response.StatusCode != http.StatusOK {
				return fmt.Errorf("%s: %s", url, response.Status)
			}
			return nil
		}), nil
	}
}
