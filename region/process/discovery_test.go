package process_test

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
)

func tcpAddress(address string) net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address))
}

type onAllInterfaces struct{ net.Listener }

func (onAllInterfaces) Addr() net.Addr { return tcpAddress("[::]:8000") }

// withIPAddresses makes node eu-N of the simulated network advertise 10.0.0.N.
func withIPAddresses(c *process.Config) {
	dial := c.Node.Dial
	c.API, c.Node.Address = onAllInterfaces{c.API}, strings.Replace(string(c.Node.ID), "eu-", "10.0.0.", 1)+":1"
	c.Node.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		return dial(ctx, strings.Replace(address, "10.0.0.", "eu-", 1))
	}
}

func TestDescribeEndpointsNamesHealthyNodes(t *testing.T) {
	t.Parallel()
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 4}, Configure: withIPAddresses}, func(t *testing.T, d *processtest.Deployment) {
		const a, b, c, last = "10.0.0.1:8000", "10.0.0.2:8000", "10.0.0.3:8000", "10.0.0.4:8000"
		expect := func(called, accepted string, minutes int64, want ...string) {
			t.Helper()
			first := map[string]bool{}
			for range 100 {
				ctx, w := context.WithValue(t.Context(), http.LocalAddrContextKey, tcpAddress(accepted)), httptest.NewRecorder()
				r := httptest.NewRequestWithContext(ctx, "POST", "http://"+called+"/", strings.NewReader("{}"))
				r.Header.Set("Content-Type", "application/x-amz-json-1.0")
				r.Header.Set("X-Amz-Target", "DynamoDB_20120810.DescribeEndpoints")
				r.Header.Set("X-Amz-Date", time.Now().UTC().Format("20060102T150405Z"))
				r.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=key/20000101/eu/dynamodb/aws4_request, SignedHeaders=host, Signature=0")
				d.At("eu-1").Handler().ServeHTTP(w, r)
				var out dynamodb.DescribeEndpointsOutput
				must.Succeed(t, json.Unmarshal(w.Body.Bytes(), &out))
				var got []string
				for _, e := range out.Endpoints {
					if e.CachePeriodInMinutes == minutes {
						got = append(got, *e.Address)
					}
				}
				if !slices.Equal(slices.Sorted(slices.Values(got)), want) || len(got) != len(out.Endpoints) {
					t.Fatalf("called as %s: %s, want %v for %d minutes", called, w.Body, want, minutes)
				}
				first[got[0]] = true
			}
			if len(first) != len(want) {
				t.Errorf("of %v, only %v came first", want, first)
			}
		}
		time.Sleep(10 * time.Second)
		expect(a, a, 1, a, b, c, last)
		expect("db.test:8000", a, 1440, "db.test:8000")
		expect("10.9.0.1:8000", a, 1440, "10.9.0.1:8000")                  // a balancer
		expect(a, "172.17.0.2:8000", 1440, a)                              // a port mapping
		expect("10.0.0.1:8001", "10.0.0.1:8001", 1440, "10.0.0.1:8001")    // the global endpoint
		expect("127.0.0.1:8000", "127.0.0.1:8000", 1440, "127.0.0.1:8000") // a tunnel

		operateOnNode(t, d, "eu-4/drain")
		expect(a, a, 1, a, b, c)
		d.Stop("eu-3")
		time.Sleep(15 * time.Second)
		expect(a, a, 1, a, b)
		d.At("eu-1").Retire()
		expect(a, a, 1, b)
		d.At("eu-2").Retire()
		time.Sleep(3 * time.Second)
		expect(a, a, 1, a)
	})
}

func TestDescribeEndpointsWhileTheSignedRegionIsLost(t *testing.T) {
	t.Parallel()
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Routing: true}, func(t *testing.T, d *processtest.Deployment) {
		d.Stop("eu")
		address := d.At("us").RoutingAddress()
		client := dynamodb.New(dynamodb.Options{
			Region: "eu", BaseEndpoint: aws.String("http://" + address), HTTPClient: d.Stranger, RetryMaxAttempts: 1,
			Credentials: credentials.NewStaticCredentialsProvider("key", "secret", ""),
		})
		if out := must.Get(client.DescribeEndpoints(t.Context(), nil)); len(out.Endpoints) != 1 || *out.Endpoints[0].Address != address {
			t.Errorf("got %+v, want %s", out.Endpoints, address)
		}
	})
}

func TestNodeShedsConnectionsOnBothPorts(t *testing.T) {
	t.Parallel()
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 4}, Routing: true}, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu-4")
		client := &http.Client{Transport: &http.Transport{DialContext: d.Stranger.Transport.(*http.Transport).DialContext}}
		defer client.CloseIdleConnections()
		head := func(url string) *http.Response {
			r := must.Get(client.Head(url))
			must.Succeed(t, r.Body.Close())
			return r
		}
		expect := func(state string, sheds bool, traffic, pod int) {
			t.Helper()
			time.Sleep(10 * time.Second)
			for _, url := range []string{n.URL, "http://" + n.RoutingAddress()} {
				head(url + "/healthz")
				time.Sleep(2 * time.Second)
				if r := head(url + "/readyz?check=traffic"); r.Close != sheds || r.StatusCode != traffic {
					t.Errorf("%s: %s: status %d, close %t", state, url, r.StatusCode, r.Close)
				}
			}
			if r := head(n.OperationsURL + "/readyz/traffic"); r.StatusCode != traffic {
				t.Errorf("%s: the check between regions has status %d", state, r.StatusCode)
			}
			if r := head(n.OperationsURL + "/readyz?check=kubernetes&strong=startup"); r.StatusCode != pod {
				t.Errorf("%s: the pod's check has status %d", state, r.StatusCode)
			}
			client.CloseIdleConnections()
		}
		expect("serving", false, 200, 200)
		operateOnNode(t, d, "eu-4/drain")
		expect("drained", true, 503, 200)
		operateOnNode(t, d, "eu-4/keep")
		expect("kept", false, 200, 200)
		n.Retire()
		expect("stopping", true, 503, 503)
	})
}

func operateOnNode(t *testing.T, d *processtest.Deployment, action string) {
	t.Helper()
	request := must.Get(http.NewRequest("POST", d.At("eu-1").OperationsURL+"/nodes/"+action, nil))
	request.Host = "localhost"
	r := must.Get(d.HTTP.Do(request))
	if must.Succeed(t, r.Body.Close()); r.StatusCode >= 300 {
		t.Fatalf("%s: %s", action, r.Status)
	}
}
