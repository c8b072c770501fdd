package process

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// Test libraries start DynamoDB Local with options of its own and wait until GET / is
// answered with 400. With dev's own flags the answer is that of DynamoDB.
func TestInPlaceOfDynamoDBLocal(t *testing.T) {
	t.Parallel()
	ctx, ports := within(t, time.Minute), harness.ClaimPorts(t)
	for _, tt := range []struct {
		typed  string
		status int
	}{
		{"dev -Djava.library.path=./DynamoDBLocal_lib -jar DynamoDBLocal.jar -sharedDb -inMemory -port %d", http.StatusBadRequest},
		{"dev --in-memory --listen 0.0.0.0 --port %d", http.StatusOK},
	} {
		port := ports.Next(t)
		p := harness.Run(t, "dev", strings.Fields(fmt.Sprintf(tt.typed, port))...)
		node := &local.Node{Region: "us-east-1", API: fmt.Sprintf("127.0.0.1:%d", port)}
		must(t, local.Until(ctx, fmt.Sprintf("status %d after %s", tt.status, tt.typed), func(context.Context) (bool, error) {
			answer, err := http.Get(node.Endpoint())
			if err != nil {
				return false, err
			}
			defer answer.Body.Close()
			return answer.StatusCode == tt.status, fmt.Errorf("%s", answer.Status)
		}))
		must(t, sdk.CreateTable(ctx, sdk.NodeClient(node), "used"))
		must(t, local.Until(ctx, "words on what to try", func(context.Context) (bool, error) { return strings.Contains(p.Output(), "Try:"), nil }))
		said := strings.Contains(p.Output(), "Initializing DynamoDB Local with the following configuration:\"\nPort:\t"+fmt.Sprint(port))
		if said != (tt.status == http.StatusBadRequest) {
			t.Errorf("%s says\n%s", tt.typed, p.Output())
		}
	}
}

// The demo leaves nothing behind. In the gate, e2e/manual runs the same tour without --once.
func TestDemo(t *testing.T) {
	harness.SoakOnly(t)
	port := harness.ClaimPorts(t).Next(t)
	ctx := within(t, 3*time.Minute)
	data := filepath.Join(harness.Dir(t), "demo")
	p := harness.Run(t, "demo", "demo", "--once", "--port", fmt.Sprint(port), "--data", data)
	err := p.Wait(ctx)
	t.Logf("%s", p.Output())
	if err != nil || !strings.Contains(p.Output(), "all 12 checks passed") {
		t.Errorf("the demo failed: %v", err)
	}
	if _, err := os.Stat(data); !os.IsNotExist(err) {
		t.Errorf("it has left its data: %v", err)
	}
}

// The lab replays a scenario, and its exit code says whether that went as expected.
func TestLab(t *testing.T) {
	t.Parallel()
	ctx := within(t, time.Minute)
	p := harness.Run(t, "lab", "lab", "cart")
	if err := p.Wait(ctx); err != nil || !strings.Contains(p.Output(), "LOST: us-east-1's carts") {
		t.Errorf("%v\n%s", err, p.Output())
	}
	shown := harness.Run(t, "lab", "lab", "--show", "cart")
	must(t, shown.Wait(ctx))
	file := filepath.Join(harness.Dir(t), "mine.yaml")
	must(t, os.WriteFile(file, []byte(strings.Replace(shown.Output(), "[milk, eggs]", "[milk, bread, eggs]", 1)), 0o600))
	p = harness.Run(t, "lab", "lab", file)
	if err := p.Wait(ctx); err == nil || !strings.Contains(p.Output(), "expected was {owner: ann, goods: [milk, bread, eggs]}") {
		t.Errorf("%v\n%s", err, p.Output())
	}
}

// A demo that finds one of its ports taken starts nothing, and says which.
func TestDemoWithoutItsPorts(t *testing.T) {
	t.Parallel()
	t.Run("peer", func(t *testing.T) { demoWithPortTaken(t, 21) })
	t.Run("routing", func(t *testing.T) { demoWithPortTaken(t, 3) })
}

func demoWithPortTaken(t *testing.T, offset int) {
	ports := harness.ClaimPorts(t)
	port := ports.Next(t)
	taken, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port+offset))
	must(t, err)
	defer taken.Close()
	data := filepath.Join(harness.Dir(t), "demo")
	p := harness.Run(t, "demo", "demo", "--once", "--port", fmt.Sprint(port), "--data", data)
	err = p.Wait(within(t, time.Minute))
	if err == nil || !strings.Contains(p.Output(), taken.Addr().String()) || !strings.Contains(p.Output(), "--port") {
		t.Errorf("%v: %s", err, p.Output())
	}
	if _, err := os.Stat(data); !os.IsNotExist(err) {
		t.Errorf("it has begun to store data: %v", err)
	}
}
