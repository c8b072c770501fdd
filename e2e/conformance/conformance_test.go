package conformance

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/destination/kinesis/kinesistest"
	"github.com/roundtabledb/roundtable/region/process"
)

// endpoint is where the tests of this package send their requests.
var endpoint *Endpoint

func TestMain(m *testing.M) {
	var t mainT
	defer t.cleanUp()
	endpoint = open(&t)
	m.Run()
}

// mainT owns the node that the tests share. It is in memory, so it needs no directory.
type mainT struct{ cleanups []func() }

func (*mainT) Helper()                           {}
func (*mainT) Context() context.Context          { return context.Background() }
func (*mainT) Errorf(format string, args ...any) { log.Panicf(format, args...) }
func (*mainT) Fatalf(format string, args ...any) { log.Panicf(format, args...) }
func (*mainT) Output() io.Writer                 { return os.Stderr }
func (*mainT) TempDir() string                   { return os.DevNull }
func (t *mainT) Cleanup(f func())                { t.cleanups = append(t.cleanups, f) }

func (t *mainT) cleanUp() {
	for _, f := range slices.Backward(t.cleanups) {
		f()
	}
}

// open finds the endpoint that the environment names, or starts one.
func open(t processtest.T) *Endpoint {
	transport := &http.Transport{MaxIdleConnsPerHost: 16}
	endpoint := &Endpoint{dynamo.Endpoint{
		URL:    os.Getenv("ENDPOINT"),
		Region: cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), "us-east-1"),
		Credentials: aws.Credentials{
			AccessKeyID:     cmp.Or(os.Getenv("AWS_ACCESS_KEY_ID"), "conformance"),
			SecretAccessKey: cmp.Or(os.Getenv("AWS_SECRET_ACCESS_KEY"), "conformance"),
			SessionToken:    os.Getenv("AWS_SESSION_TOKEN"),
		},
		Client: &http.Client{Transport: transport},
	}}
	if endpoint.URL == "" {
		// Tables have several partitions, as they have in a region of several nodes.
		d := deploy(t, 3, group.Tuning{HeartbeatTimeout: 100 * time.Millisecond}, endpoint.Region)
		endpoint.URL = d.At(endpoint.Region).URL
	}
	t.Cleanup(transport.CloseIdleConnections)
	return endpoint
}

// deploy starts regions of one node each.
func deploy(t processtest.T, partitions int, tuning group.Tuning, regions ...string) *processtest.Deployment {
	o := processtest.Options{Regions: map[string]int{}, Partitions: partitions, Loopback: true, CheckClose: true, Configure: func(c *process.Config) {
		c.Node.ID, c.Node.MemoryBudget, c.Node.Group = "conformance", 48<<20, tuning
		c.Origins = []string{"*"} // as on a node that checks credentials
		c.Destinations.Kinesis.Client = &kinesistest.Service{}
	}}
	for _, name := range regions {
		o.Regions[name] = 1
	}
	d := processtest.New(t, o)
	d.StartAll()
	return d
}

func TestCases(t *testing.T) {
	// Each run has its own node, because the streams and backups of deleted tables stay listed.
	endpoint := open(t)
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
