package process_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/pires/go-proxyproto"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

func TestProxyProtocolGivesPoliciesTheClientsAddress(t *testing.T) {
	header := func(version byte, client string) string {
		h := proxyproto.HeaderProxyFromAddrs(version, &net.TCPAddr{IP: net.ParseIP(client), Port: 1}, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 2})
		return string(must.Get(h.Format()))
	}
	caller := &policy.Principal{ARN: "arn:aws:iam::000000000000:user/tester", User: "tester", Policies: []*policy.Document{must.Get(policy.Parse([]byte(policyOf(
		`{"Effect": "Allow", "Action": "dynamodb:*", "Resource": "*", "Condition": {"IpAddress": {"aws:SourceIp": "192.0.2.7"}}}`))))}}
	const allowed, denied, unserved = "TableNames", "AccessDeniedException", ""
	for _, c := range []struct{ name, proxies, header, want string }{
		{"version 1", "127.0.0.1", header(1, "192.0.2.7"), allowed},
		{"version 2", "192.0.2.1 127.0.0.0/8", header(2, "192.0.2.7"), allowed},
		{"another client", "127.0.0.1", header(2, "192.0.2.8"), denied},
		{"a balancer without a header", "127.0.0.1", "", unserved},
		{"a direct client", "192.0.2.1", "", denied},
		{"a direct client with a header", "192.0.2.1", header(1, "192.0.2.7"), unserved},
		{"a header without the setting", "", header(1, "192.0.2.7"), unserved},
	} {
		t.Run(c.name, func(t *testing.T) {
			store, l := apitest.New(t), must.Get(net.Listen("tcp", "127.0.0.1:0"))
			s := startServer(t, process.ServerOptions{
				Options: admin.Options{Region: apitest.Region, Tables: store},
				API:     l, Store: store, Proxies: strings.Fields(c.proxies),
				Authenticate: func(*http.Request, []byte) (*policy.Principal, error) { return caller, nil },
			})
			defer s.Close(t.Context())
			silent := must.Get(net.Dial("tcp", l.Addr().String())) // it must not hold up the next connection
			defer silent.Close()
			conn := must.Get(net.Dial("tcp", l.Addr().String()))
			defer conn.Close()
			must.Get(fmt.Fprint(conn, c.header, "POST / HTTP/1.1\r\nHost: db\r\nX-Amz-Target: DynamoDB_20120810.ListTables\r\n",
				"Content-Type: application/x-amz-json-1.0\r\nContent-Length: 2\r\n\r\n{}"))
			got := unserved
			if response, err := http.ReadResponse(bufio.NewReader(conn), nil); err == nil && response.Header.Get("X-Amzn-Requestid") != "" {
				got = string(must.Get(io.ReadAll(response.Body)))
			}
			if (got == unserved) != (c.want == unserved) || !strings.Contains(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
	if err := (process.Proxies{"balancer.example"}).Validate(); err == nil {
		t.Error("a host name is accepted")
	}
}
