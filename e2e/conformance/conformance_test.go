package conformance

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/cluster/group"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cmd/dynamo"
	"github.com/roundtabledb/roundtable/region/pipeline/kinesis"
	"github.com/roundtabledb/roundtable/region/pipeline/kinesis/kinesistest"
	"github.com/roundtabledb/roundtable/region/pipeline/objstore"
	"github.com/roundtabledb/roundtable/region/process"
)

// endpoint is where the tests of this package send their requests.
var endpoint *Endpoint

func TestMain(m *testing.M) {
	var stop func() error
	var err error
	if endpoint, stop, err = open(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := m.Run()
	if err := stop(); err != nil && code == 0 {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// open finds the endpoint that the environment names, or starts one.
func open() (endpoint *Endpoint, stop func() error, err error) {
	transport := &http.Transport{MaxIdleConnsPerHost: 16}
	endpoint = &Endpoint{dynamo.Endpoint{
		URL:    os.Getenv("ENDPOINT"),
		Region: cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), "us-east-1"),
		Credentials: aws.Credentials{
			AccessKeyID:     cmp.Or(os.Getenv("AWS_ACCESS_KEY_ID"), "conformance"),
			SecretAccessKey: cmp.Or(os.Getenv("AWS_SECRET_ACCESS_KEY"), "conformance"),
			SessionToken:    os.Getenv("AWS_SESSION_TOKEN"),
		},
		Client: &http.Client{Transport: transport},
	}}
	if endpoint.URL != "" {
		return endpoint, func() error { transport.CloseIdleConnections(); return nil }, nil
	}
	p, url, err := startNode(endpoint.Region)
	endpoint.URL = url
	return endpoint, func() error { transport.CloseIdleConnections(); return p.Close() }, err
}

// startNode starts a node of a region in memory. Its tables have several
// partitions, as they have in a region of several nodes.
func startNode(region string) (*process.Process, string, error) {
	api, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, "", err
	}
	peer, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, "", err
	}
	p, err := process.New(process.Config{
		API: api, OperationsOnAPI: true, Logger: slog.New(slog.DiscardHandler), ObjectStore: memoryStore(), Destinations: memoryDestinations(),
		Node: node.Config{
			ID: "conformance", Region: region, InMemory: true, MemoryBudget: 48 << 20,
			Listener: peer, Expect: 1, Partitions: 3, Group: group.Tuning{HeartbeatTimeout: 100 * time.Millisecond},
			Fatal: func(err error) { panic(err) },
		},
	})
	if err != nil {
		return nil, "", err
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return p, "http://" + api.Addr().String(), p.Start(ctx)
}

func memoryStore() objstore.Config {
	return objstore.Config{Backend: objstore.NewMemory(), Buckets: []string{"*"}}
}

func memoryDestinations() process.Destinations {
	return process.Destinations{Kinesis: kinesis.Config{Client: &kinesistest.Service{}}}
}

func TestCases(t *testing.T) {
	// Each run has its own node, because the streams and backups of deleted tables stay listed.
	endpoint, stop, err := open()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
	for name, script := range readScripts(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			file := "cases/" + name + ".txt"
			for _, table := range script.Tables {
				if err := endpoint.Create(t.Context(), table); err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() {
					if err := endpoint.Drop(context.Background(), table); err != nil {
						t.Error(err)
					}
				})
			}
			for _, c := range script.Cases {
				t.Run(c.Title, func(t *testing.T) { play(t, endpoint, file, c) })
			}
		})
	}
}

// play asks what a case asks and compares the answers.
func play(t *testing.T, endpoint *Endpoint, file string, c Case) {
	var prev json.RawMessage
	for _, step := range c.Steps {
		body := withPrevious(step.Body, prev)
		diff := poll(step.timeout(), func() string {
			status, got, err := endpoint.Call(t.Context(), step.Operation, body)
			if err != nil {
				t.Fatalf("%s:%d: %v", file, step.Line, err)
			}
			prev = got
			return step.mismatch(status, got)
		})
		if diff != "" {
			t.Errorf("%s:%d: %s %s\n%s", file, step.Line, step.Operation, short(body), diff)
		}
	}
}

// timeout is how long a request is repeated while its response does not match.
func (s Step) timeout() time.Duration {
	if s.Await {
		return time.Minute
	}
	return 0
}

// mismatch describes how a response differs from the step's answers. It is empty if one matches.
func (s Step) mismatch(status int, got []byte) string {
	if len(got) > 0 && !json.Valid(got) {
		return fmt.Sprintf("no JSON: %.200s", got)
	}
	if len(s.Answers) == 0 && status == http.StatusOK {
		return ""
	}
	var diffs []string
	for _, answer := range s.Answers {
		diff := answer.Matches(status, got)
		if diff == "" {
			return ""
		}
		diffs = append(diffs, diff)
		if answer.Text != "" {
			diffs = append(diffs, "want "+short(answer.Text))
		}
	}
	return fmt.Sprintf("got  %d %s\n%s", status, short(string(bytes.TrimSpace(got))), strings.Join(diffs, "\n"))
}

// withPrevious puts members of the answer before in a request.
func withPrevious(body string, prev json.RawMessage) string {
	return previous.ReplaceAllStringFunc(body, func(path string) string {
		value := prev
		for _, name := range strings.Split(path, ".")[1:] {
			var members map[string]json.RawMessage
			var elements []json.RawMessage
			if i, err := strconv.Atoi(name); err == nil && json.Unmarshal(value, &elements) == nil && i < len(elements) {
				value = elements[i]
			} else if json.Unmarshal(value, &members) == nil && members[name] != nil {
				value = members[name]
			} else {
				return path
			}
		}
		return string(value)
	})
}

var previous = regexp.MustCompile(`\$prev(\.\w+)+`)

func short(s string) string {
	if len(s) > 1200 {
		return s[:600] + " … " + s[len(s)-600:]
	}
	return s
}
