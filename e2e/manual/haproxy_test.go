package manual

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/manual/document"
	"github.com/roundtabledb/roundtable/e2e/must"
)

// balancerSource is the address from which HAProxy connects. The clients have another.
const balancerSource = "127.0.0.2"

// The manual's load balancer and the administrator's profile keep working while a region loses its nodes.
func TestHAProxy(t *testing.T) {
	t.Parallel()
	program, err := exec.LookPath("haproxy")
	if err != nil {
		if program, err = exec.LookPath("/usr/sbin/haproxy"); err != nil {
			harness.Missing(t, "HAProxy is not installed: run e2e/manual/setup.sh")
		}
	}
	m, term := newMachines(t), installed(t).terminal()
	term.run(m.here("roundtable init --set shutdown-delay=10m --set proxy-protocol-from=" + balancerSource + " --object-store file:///mnt/backups eu/1/a=10.1.0.11 eu/2/b=10.1.0.12 eu/3/c=10.1.0.13\n. deployment/clients/eu-admin.env"))
	nodes := m.startNewNodes(term)
	m.startHAProxy(program, filepath.Join(term.tree, "deployment/clients"))
	awaitBackend := func(backend, up string) {
		t.Helper()
		term.run(m.here(fmt.Sprintf(`until [ "$(curl -s 'http://10.1.0.10:8080/;csv' | awk -F, '$1 == "%s" && length($2) == 1 && $18 ~ /^UP/ { printf "%%s", $2 }')" = "%s" ]; do sleep 0.3; done`, backend, up)))
	}
	call := func(operation, body string) string {
		t.Helper()
		return term.run(m.here(`until curl -fsS --cacert "$AWS_CA_BUNDLE" --aws-sigv4 aws:amz:eu:dynamodb --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" ` +
			`-H 'Content-Type: application/x-amz-json-1.0' -H 'X-Amz-Target: DynamoDB_20120810.` + operation + `' -d '{"TableName":"orders",` + body + `}' https://10.1.0.10:8000/; do sleep 0.3; done`))
	}
	restart := func(name string) {
		nodes[name] = m.serve(filepath.Join(term.tree, "deployment/nodes/eu", name, "node.yaml"))
	}
	awaitBackend("serving", "abc")
	call("CreateTable", `"BillingMode":"PAY_PER_REQUEST","AttributeDefinitions":[{"AttributeName":"id","AttributeType":"S"}],"KeySchema":[{"AttributeName":"id","KeyType":"HASH"}]`)
	call("PutItem", `"Item":{"id":{"S":"before"}}`)
	term.run(`grep -h CreateTable deployment/nodes/eu/*/audit* | grep '"source":"127.0.0.1"'`)

	// A node that is stopping still runs, so only the check can take it out.
	must.Succeed(t, nodes["a"].Stop())
	awaitBackend("serving", "bc")
	term.run(m.here("curl -s 'http://10.1.0.10:8080/;csv' | grep ^serving,a, | grep NOLB")) // DOWN would cut its connections

	// Two nodes return after a power cut.
	must.Succeed(t, errors.Join(nodes["a"].Kill(), nodes["b"].Kill(), nodes["c"].Kill()))
	awaitBackend("serving", "")
	restart("b")
	restart("c")
	awaitBackend("serving", "bc")
	term.run(m.here("if roundtable health --strong ignore --endpoint 10.1.0.12:8080; then false; fi"))
	call("PutItem", `"Item":{"id":{"S":"after"}}`)
	term.run("until roundtable status 2>notice; do sleep 0.3; done; grep 'is out of service' notice")
	term.run("until roundtable advise orders --sample 0; do sleep 0.3; done")

	// The last node fails the check, and serves reads through the fallback. A node that cannot join gets none.
	must.Succeed(t, nodes["b"].Kill())
	awaitBackend("serving", "")
	term.run("rm -r deployment/nodes/eu/a/data")
	restart("a")
	term.run(m.here("until curl -s 'http://10.1.0.10:8080/;csv' | grep ^running,a, | grep L7STS,503; do sleep 0.3; done"))
	if out := call("GetItem", `"Key":{"id":{"S":"before"}}`); !strings.Contains(out, `"Item"`) {
		t.Errorf("the last node answers %s", out)
	}

	// No client stays with a node of the fallback, which may be cut off, once a node passes.
	roots := must.Get(certs.ReadRoots(filepath.Join(term.tree, "deployment/clients/ca.pem")))
	pooled := must.Get(tls.Dial("tcp", m.here("10.1.0.10:8000"), &tls.Config{RootCAs: roots}))
	defer pooled.Close()
	must.Get(io.WriteString(pooled, "GET / HTTP/1.1\r\nHost: balancer\r\n\r\n"))
	restart("b")
	must.Succeed(t, pooled.SetDeadline(time.Now().Add(2*time.Minute)))
	if out, err := io.ReadAll(pooled); errors.Is(err, os.ErrDeadlineExceeded) || !strings.Contains(string(out), "healthy") {
		t.Errorf("a connection through the fallback: %v: %s", err, out)
	}
}

// startHAProxy runs the manual's configuration with local addresses and a statistics page.
func (m *machines) startHAProxy(program, dir string) {
	t := m.t
	config := document.Read(t, "../../docs/operate/load-balancer.md")[0].Text + "listen stats\n mode http\n bind 10.1.0.10:8080\n stats uri /\n"
	config = m.here(regexp.MustCompile(`(\S+):8000 port 8080`).ReplaceAllString(config, "$1:8000 port $1:8080"))
	config = strings.NewReplacer("port 127.0.0.1:", "port ", "/etc/haproxy", dir, "mode tcp", "mode tcp\n    source "+balancerSource).Replace(config)
	path := filepath.Join(dir, "haproxy.cfg")
	must.Succeed(t, os.WriteFile(path, []byte(config), 0o600))
	if out, err := exec.Command(program, "-c", "-f", path).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	proxy := must.Get(local.Start("haproxy", "", program, "-db", "-n", "100", "-f", path))
	t.Cleanup(func() {
		if err := errors.Join(proxy.Failure(), proxy.Kill()); err != nil || t.Failed() {
			t.Errorf("haproxy: %v\n%s", err, proxy.Tail(30))
		}
	})
}
