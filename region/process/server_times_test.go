package process_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/process"
)

// slowClient is a client of a server that keeps idle connections for ten minutes.
type slowClient struct {
	*testing.T
	net.Conn
	answers *bufio.Reader
}

func (c slowClient) say(text string) {
	c.Helper()
	if _, err := io.WriteString(c.Conn, text); err != nil {
		c.Fatal(err)
	}
}

// hear reads a response, which must arrive within a time.
func (c slowClient) hear(within time.Duration) (status int, body string) {
	c.Helper()
	start := time.Now()
	r, err := http.ReadResponse(c.answers, nil)
	if err != nil {
		c.Fatal(err)
	}
	b, err := io.ReadAll(r.Body)
	if took := time.Since(start); err != nil || took > within {
		c.Errorf("answered after %v, %v", took, err)
	}
	return r.StatusCode, string(b)
}

func head(protocol string, length int) string {
	return "POST / " + protocol + "\r\nHost: x\r\nConnection: keep-alive\r\nContent-Type: application/x-amz-json-1.0\r\n" +
		"X-Amz-Target: DynamoDB_20120810.ListTables\r\nContent-Length: " + strconv.Itoa(length) + "\r\n\r\n"
}

// TestSlowClients covers both the custom HTTP loop and net/http.
func TestSlowClients(t *testing.T) {
	for name, try := range map[string]func(c slowClient, protocol string){
		"a body that does not come": func(c slowClient, protocol string) {
			c.say(head(protocol, 100))
			if status, body := c.hear(30 * time.Second); status != http.StatusRequestTimeout || !strings.Contains(body, "RequestTimeoutException") {
				c.Errorf("%d %s", status, body)
			}
		},
		"a long body that does not come": func(c slowClient, protocol string) {
			c.say(head(protocol, 15<<20) + "{")
			if status, body := c.hear(30 * time.Second); status != http.StatusRequestTimeout || !strings.Contains(body, "RequestTimeoutException") {
				c.Errorf("%d %s", status, body)
			}
		},
		"a long body that comes slowly": func(c slowClient, protocol string) {
			c.say(head(protocol, 3<<20) + "{")
			for i := range 3 {
				time.Sleep(18 * time.Second)
				c.say(strings.Repeat(" ", 1<<20-i/2*2))
			}
			c.say("}")
			if status, body := c.hear(time.Second); status != http.StatusOK {
				c.Errorf("%d %s", status, body)
			}
		},
		"an idle connection": func(c slowClient, protocol string) {
			for range 3 {
				c.say(head(protocol, 2) + "{}")
				if status, body := c.hear(time.Second); status != http.StatusOK {
					c.Errorf("%d %s", status, body)
				}
				time.Sleep(10*time.Minute - time.Second)
			}
			time.Sleep(3 * time.Second)
			if _, err := c.answers.ReadByte(); err != io.EOF {
				c.Errorf("after ten minutes: %v", err)
			}
		},
	} {
		for _, protocol := range []string{"HTTP/1.1", "HTTP/1.0"} {
			t.Run(name+" in "+protocol, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					store, front := apitest.New(t), newPipes()
					s := startServer(t, process.ServerOptions{Options: admin.Options{Region: apitest.Region, Tables: store}, API: front, Store: store, IdleTimeout: 10 * time.Minute})
					conn, err := front.dial(t.Context(), "", "")
					if err != nil {
						t.Fatal(err)
					}
					try(slowClient{t, conn, bufio.NewReader(conn)}, protocol)
					_ = conn.Close()
					if err := s.Close(t.Context()); err != nil {
						t.Error(err)
					}
				})
			})
		}
	}
}
