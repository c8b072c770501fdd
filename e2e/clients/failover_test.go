package clients

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/cmd/tools/wan"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/manual/document"
)

// site is a deployment from roundtable init. The manual's machine 10.R.0.1N is 127.0.0.RN, and all have the same ports:
// 26000 to 26004, of which the last is the global endpoint.
type site struct {
	t        *testing.T
	dir      string
	network  *wan.Network
	hosts    map[string]string
	nodes    map[string]*local.Process
	counters map[string]*counter
}

const takeoverAfter = 10 * time.Second

var nodesOfEU = []string{"eu/a", "eu/b", "eu/c"}

// newSite starts regions 70 ms apart, with the table "counters" in all. The first must be eu, and has three nodes.
// The others have one, to fit a small machine.
func newSite(t *testing.T, regions ...string) *site {
	harness.SoakOnly(t)
	if runtime.GOOS != "linux" {
		t.Skip("it needs several loopback addresses and mount namespaces")
	}
	s := &site{
		t: t, dir: harness.Dir(t), network: wan.New(35 * time.Millisecond),
		hosts: map[string]string{}, nodes: map[string]*local.Process{}, counters: map[string]*counter{},
	}
	t.Cleanup(s.network.Close)
	args := []string{"init", "--in-place", "--dir", s.path(""), "--host", "db.test", "--set", "memory-mb=256"}
	for r, region := range regions {
		for n, name := range []string{"a", "b", "c"} {
			if r > 0 && n > 0 {
				break
			}
			s.hosts[region+"/"+name] = fmt.Sprintf("127.0.0.%d%d", r+1, n+1)
			args = append(args, fmt.Sprintf("%s/%s/%[2]s=%s:26000", region, name, s.hosts[region+"/"+name]))
		}
	}
	must(t, harness.Run(t, "init", args...).Wait(t.Context()))
	for node := range s.hosts {
		s.delayLinks(node)
	}
	for node := range s.hosts {
		s.serve(node)
	}
	for node := range s.hosts {
		s.await(node)
	}
	s.call("eu", "CreateTable", `"BillingMode":"PAY_PER_REQUEST","AttributeDefinitions":[{"AttributeName":"pk","AttributeType":"S"}],"KeySchema":[{"AttributeName":"pk","KeyType":"HASH"}]`)
	for _, region := range regions[1:] {
		s.until("eu", request("UpdateTable", `"ReplicaUpdates":[{"Create":{"RegionName":"`+region+`"}}]`))
	}
	for _, region := range regions {
		s.until(region, request("DescribeTable", `"":0`)+` | grep '"TableStatus":"ACTIVE"' | grep -v CREATING`)
	}
	return s
}

func (s *site) path(name string) string { return filepath.Join(s.dir, "deployment", name) }

// delayLinks makes a node reach the other regions through proxies.
func (s *site) delayLinks(node string) {
	path := s.path("nodes/" + node + "/node.yaml")
	text, err := os.ReadFile(path)
	must(s.t, err)
	settings := string(text)
	for other, host := range s.hosts {
		if from, to := node[:2], other[:2]; from != to {
			proxy := fmt.Sprintf("%s:261%c0", host, s.hosts[node][len("127.0.0.")])
			settings = strings.Replace(settings, "'"+host+":26001'", "'"+proxy+"'", 1)
			if strings.HasSuffix(node, "/a") {
				s.proxy(from, to, proxy, host+":26001")
			}
		}
	}
	must(s.t, os.WriteFile(path, []byte(settings), 0o600))
}

func (s *site) proxy(from, to, at, target string) {
	_, err := s.network.Proxy(from, to, at, target)
	must(s.t, err)
}

// start runs a program until the test ends.
func (s *site) start(name string, command ...string) *local.Process {
	p, err := local.Start(name, "", command[0], command[1:]...)
	must(s.t, err)
	s.t.Cleanup(func() {
		if err := errors.Join(p.Failure(), p.Kill()); err != nil || s.t.Failed() {
			s.t.Errorf("%s: %v\n%s", name, err, p.Tail(15))
		}
	})
	return p
}

func (s *site) serve(node string) {
	delay := takeoverAfter
	if !strings.HasPrefix(node, "us/") {
		delay *= 2
	}
	s.nodes[node] = s.start(node, "env", "-i", "AWS_EC2_METADATA_DISABLED=true", os.Getenv("ROUNDTABLE_BINARY"), "serve",
		"--config", s.path("nodes/"+node+"/node.yaml"), "--takeover-after", delay.String())
}

func (s *site) await(node string) {
	s.run(node[:2], "$RT health --timeout 2m --endpoint "+s.hosts[node]+":26003")
}

// as returns a command that runs with a profile from init, and with nothing else of the test's environment.
func (s *site) as(profile string, command ...string) []string {
	return append([]string{
		"env", "-i", "PATH=" + os.Getenv("PATH"), "HOME=" + s.dir, "RT=" + os.Getenv("ROUNDTABLE_BINARY"), "AWS_EC2_METADATA_DISABLED=true",
		"bash", "-c", `. "$0" && exec "$@"`, s.path("clients/" + profile + ".env"),
	}, command...)
}

// try runs a script as a region's administrator.
func (s *site) try(region, script string) (string, error) {
	command := s.as(region+"-admin", "bash", "-c", script)
	out, err := exec.CommandContext(within(s.t, 3*time.Minute), command[0], command[1:]...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return string(out), err
}

func (s *site) run(region, script string) string {
	s.t.Helper()
	out, err := s.try(region, script)
	must(s.t, err)
	return out
}

func (s *site) until(region, script string) (out string) {
	s.t.Helper()
	must(s.t, harness.Until(within(s.t, 3*time.Minute), script, func(context.Context) (_ bool, err error) {
		out, err = s.try(region, script)
		return err == nil, err
	}))
	return out
}

// request returns a command that calls an operation on the table.
func request(operation, fields string) string {
	return `curl -sS --fail-with-body --cacert "$AWS_CA_BUNDLE" --aws-sigv4 "aws:amz:$AWS_REGION:dynamodb" --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" ` +
		`-H 'Content-Type: application/x-amz-json-1.0' -H 'X-Amz-Target: DynamoDB_20120810.` + operation + `' -d '{"TableName":"counters",` + fields + `}' "$AWS_ENDPOINT_URL"`
}

func (s *site) call(region, operation, fields string) string {
	s.t.Helper()
	return s.run(region, request(operation, fields))
}

// loseNodes kills each node of eu in turn, and then restarts each in turn.
func (s *site) loseNodes() {
	inTurn := func(stop func(*local.Process) error) func() {
		return func() {
			for _, node := range nodesOfEU {
				s.until("eu", "$RT node safe-to-stop "+node[3:])
				must(s.t, stop(s.nodes[node]))
				time.Sleep(5 * time.Second)
				s.serve(node)
				s.await(node)
			}
		}
	}
	// An SDK may repeat an increment whose response was lost with its node.
	for language, got := range s.during("kills", inTurn((*local.Process).Kill)) {
		if got.failed+got.missing > 0 {
			s.t.Errorf("kills: %s: %+v", language, got)
		}
	}
	s.expectExact("restarts", inTurn(func(p *local.Process) error { return p.Terminate(within(s.t, time.Minute)) }))
}

func (s *site) expectExact(name string, event func()) {
	for language, got := range s.during(name, event) {
		if got.failed+got.repeated+got.missing > 0 {
			s.t.Errorf("%s: %s: %+v", name, language, got)
		}
	}
}

func TestNameWithSeveralAddresses(t *testing.T) {
	s := newSite(t, "eu")
	s.startCounters("https://db.test:26000", "127.0.0.11 db.test\n127.0.0.12 db.test\n127.0.0.13 db.test\n")
	s.loseNodes()
}

// startBalancer runs the manual's HAProxy for several regions, as far from us and ap as eu is.
func (s *site) startBalancer() {
	config := document.Read(s.t, "../../docs/operate/load-balancer.md")[1].Text
	config = regexp.MustCompile(`.*-[bc] .* backup\n`).ReplaceAllString(config, "")
	config = regexp.MustCompile(`10\.(\d)\.0\.1(\d)`).ReplaceAllString(config, "127.0.0.$1$2")
	config = strings.NewReplacer(":8001 backup", ":26005 backup", ":8001", ":26004", "8080", "26003", "/etc/haproxy", s.path("clients")).Replace(config)
	for node, host := range s.hosts {
		s.proxy("balancer", node[:2], host+":26005", host+":26004")
	}
	must(s.t, os.WriteFile(s.path("haproxy.cfg"), []byte(config), 0o600))
	needs(s.t, "HAProxy", "/usr/sbin/haproxy", "-v")
	balancer := s.start("haproxy", "/usr/sbin/haproxy", "-db", "-n", "100", "-f", s.path("haproxy.cfg"))
	s.t.Cleanup(func() { s.t.Log(balancer.Output()) })
}

// Four SDKs keep counting through the global endpoint while their region is evacuated, loses nodes, and is lost.
func TestRegionFailover(t *testing.T) {
	s := newSite(t, "eu", "us", "ap")
	s.startBalancer()
	s.startCounters("https://db.test:26004", "127.0.0.10 db.test\n")
	s.expectExact("evacuations", func() {
		for range 10 {
			for _, action := range []string{"evacuate", "resume"} {
				s.run("eu", "$RT region "+action+" eu")
				time.Sleep(3 * time.Second) // the balancer notices
			}
		}
	})
	s.loseNodes()
	if out := s.run("eu", "$RT conflicts counters --json"); strings.Contains(out, "{") {
		t.Errorf("conflicts: %s", out)
	}

	var unsent []string
	lost := s.during("a lost region", func() {
		s.network.Cut("eu") // so that some writes are certain to be missing
		cut := time.Now()
		for i := range 3 {
			unsent = append(unsent, fmt.Sprint("unsent-", i))
			s.call("eu", "PutItem", `"Item":{"pk":{"S":"`+unsent[i]+`"}}`)
		}
		for _, node := range nodesOfEU {
			must(t, s.nodes[node].Kill())
		}
		time.Sleep(time.Second)
		s.expectRecovery(cut)
	})
	s.expectExact("its return", func() {
		for _, node := range nodesOfEU {
			s.serve(node)
		}
		s.network.Heal("eu")
		s.until("us", "$RT replication wait counters")
		report := s.until("us", "$RT replication outage counters")
		t.Log(report)
		for language, got := range lost {
			if got.missing > 0 {
				unsent = append(unsent, language)
			}
		}
		for _, key := range unsent {
			if !regexp.MustCompile(`\b` + key + `\b`).MatchString(report) {
				t.Errorf("the report lacks the missing write of %s", key)
			}
		}
		s.until("eu", strings.Replace(request("GetItem", `"Key":{"pk":{"S":"go"}},"ConsistentRead":true`), `"$AWS_ENDPOINT_URL"`, "-i https://127.0.0.11:26004", 1)+
			" | grep -i 'roundtable-region: eu'")
	})
}

// expectRecovery waits for each counter's next successful increment.
func (s *site) expectRecovery(since time.Time) {
	waiting, increment := map[string]int{}, regexp.MustCompile(`(?m)^add \d+ \d+\n`)
	for language, c := range s.counters {
		waiting[language] = len(c.Output())
	}
	for ; len(waiting) > 0; time.Sleep(50 * time.Millisecond) {
		for language, from := range waiting {
			if increment.MatchString(s.counters[language].Output()[from:]) {
				s.t.Logf("%s writes again after %v", language, time.Since(since))
				delete(waiting, language)
			}
		}
		if took := time.Since(since); len(waiting) > 0 && took > takeoverAfter+10*time.Second {
			s.t.Fatalf("after %v, these still fail: %v", took, slices.Sorted(maps.Keys(waiting)))
		}
	}
}
