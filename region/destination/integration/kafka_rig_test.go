package integration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/grpc/test/bufconn"

	"github.com/roundtabledb/roundtable/e2e/destinations/topic"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/destination/kafka"
	"github.com/roundtabledb/roundtable/region/process"
)

const (
	topicName  = "changes"
	address    = "127.0.0.1:9092" // of a listener in memory
	createPath = "/kafka/events/create?source=orders&to=main&topic=changes"
)

type listener struct {
	*bufconn.Listener
	// remote makes the broker advertise an address of another machine. The nodes still reach only this listener.
	remote *atomic.Bool
}

func (l listener) Addr() net.Addr {
	if l.remote.Load() {
		return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 9092}
	}
	return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9092}
}

// network is the way from the nodes to the broker.
type network struct {
	listener listener
	down     atomic.Bool

	mu    sync.Mutex
	conns []*conn
}

func (n *network) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	if n.down.Load() {
		return nil, syscall.ECONNREFUSED
	}
	inner, err := n.listener.DialContext(ctx)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.conns = append(n.conns, &conn{Conn: inner})
	return n.conns[len(n.conns)-1], nil
}

// take returns the connections that were made since the last call.
func (n *network) take() (all []*conn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	all, n.conns = n.conns, nil
	return all
}

// cut ends the connections, and refuses new ones until down is cleared.
func (n *network) cut() {
	n.down.Store(true)
	for _, c := range n.take() {
		c.Conn.Close()
	}
}

// conn can hold back what the client writes, even after the client has closed it.
type conn struct {
	net.Conn
	held, reset atomic.Bool

	mu   sync.Mutex
	late []byte
}

// Write accepts the first write to a closed connection, as TCP does if the peer has closed it. The client
// then reads what the broker sent last, such as a TLS alert.
func (c *conn) Write(p []byte) (int, error) {
	if !c.held.Load() {
		n, err := c.Conn.Write(p)
		if errors.Is(err, io.ErrClosedPipe) && !c.reset.Swap(true) {
			return len(p), nil
		}
		return n, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.late = append(c.late, p...)
	return len(p), nil
}

func (c *conn) Close() error {
	if c.held.Load() {
		return c.SetReadDeadline(time.Now())
	}
	return c.Conn.Close()
}

// release lets the held bytes arrive.
func (c *conn) release() {
	c.mu.Lock()
	late := c.late
	c.mu.Unlock()
	if c.SetDeadline(time.Time{}) == nil && len(late) > 0 {
		_, _ = c.Conn.Write(late) // the test counts what arrives
		time.Sleep(time.Second)
	}
	c.Conn.Close()
}

// kafkaRig writes numbered values to a table, and compares it with a topic.
type kafkaRig struct {
	t      *testing.T
	d      *processtest.Deployment
	n      *processtest.Node
	net    *network
	broker *kfake.Cluster
	// initial has the values from when the destination was created.
	initial map[string]string
	count   int
}

func runKafka(t *testing.T, o processtest.Options, test func(*kafkaRig), brokerOptions ...kfake.Opt) {
	way, configure := &network{}, o.Configure
	credentials := writeFile(t, "credentials", "[default]\naws_access_key_id = key\naws_secret_access_key = secret\n")
	o.Configure = func(c *process.Config) {
		c.Credentials = credentials
		if c.Destinations.Kafka = (kafka.Config{URLs: []string{"main=kafka://" + address}, Dial: way.dial}); configure != nil {
			configure(c)
		}
	}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		way.listener = listener{bufconn.Listen(1 << 16), new(atomic.Bool)}
		// The broker would create a missing topic if a node asked for that.
		broker := must.Get(kfake.NewCluster(append(brokerOptions, kfake.NumBrokers(1), kfake.SeedTopics(3, topicName), kfake.AllowAutoTopicCreation(),
			kfake.ListenFn(func(_, _ string) (net.Listener, error) { return way.listener, nil }))...))
		defer broker.Close()
		defer way.cut()
		r := &kafkaRig{t: t, d: d, n: d.At("eu"), net: way, broker: broker}
		r.n.CreateTable(table)
		test(r)
	})
}

// requestAs returns the status and the body of a response of the operations port.
func (r *kafkaRig) requestAs(user, method, path string) (int, string) {
	const emptyHash = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
	req := must.Get(http.NewRequestWithContext(r.t.Context(), method, r.n.OperationsURL+path, nil))
	must.Succeed(r.t, v4.NewSigner().SignHTTP(r.t.Context(), aws.Credentials{AccessKeyID: user, SecretAccessKey: "secret"}, req, emptyHash, "roundtable", "eu", time.Now()))
	resp := must.Get(r.d.HTTP.Do(req))
	defer resp.Body.Close()
	return resp.StatusCode, string(must.Get(io.ReadAll(resp.Body)))
}

func (r *kafkaRig) request(method, path string) (d kafka.Description) {
	r.t.Helper()
	status, body := r.requestAs("key", method, path)
	if status != http.StatusOK {
		r.t.Fatalf("%s: %d %s", path, status, body)
	}
	must.Succeed(r.t, json.Unmarshal([]byte(body), &d))
	return d
}

func (r *kafkaRig) expectRefusal(path, part string) string {
	r.t.Helper()
	status, body := r.requestAs("key", http.MethodPost, path)
	if status != http.StatusBadRequest || !strings.Contains(body, part) {
		r.t.Errorf("%s: %d %s, want %q", path, status, body, part)
	}
	return body
}

func (r *kafkaRig) create(parameters string) {
	r.t.Helper()
	r.initial = r.values()
	r.request(http.MethodPost, createPath+parameters)
}

func (r *kafkaRig) describe() kafka.Description { return r.request(http.MethodGet, "/kafka/events") }

func (r *kafkaRig) item(key string, padding int) processtest.Item {
	r.count++
	return processtest.Item{"pk": processtest.S(key), "v": processtest.S(fmt.Sprint(r.count)), "padding": processtest.S(strings.Repeat("x", padding))}
}

func (r *kafkaRig) put(key string, padding int) {
	item := r.item(key, padding)
	r.d.Await("a write", func() bool {
		_, err := r.n.Client.PutItem(r.t.Context(), &dynamodb.PutItemInput{TableName: aws.String(table), Item: item})
		return err == nil
	})
}

func (r *kafkaRig) delete(key string) {
	r.d.Await("a deletion", func() bool {
		_, err := r.n.Client.DeleteItem(r.t.Context(), &dynamodb.DeleteItemInput{TableName: aws.String(table), Key: processtest.Item{"pk": processtest.S(key)}})
		return err == nil
	})
}

// write changes eight items twice, and deletes one.
func (r *kafkaRig) write() {
	for i := range 16 {
		r.put(fmt.Sprint("k", i%8), 0)
	}
	r.delete(fmt.Sprint("k", r.count/16%8))
}

func (r *kafkaRig) values() map[string]string {
	all := map[string]string{}
	for _, item := range r.n.Scan(table) {
		all[item["pk"].(*types.AttributeValueMemberS).Value] = item["v"].(*types.AttributeValueMemberS).Value
	}
	return all
}

// direct lets a client of the test bypass the faults of the network.
func (r *kafkaRig) direct(options ...kgo.Opt) []kgo.Opt {
	return append(options, kgo.SeedBrokers(address), kgo.Dialer(func(ctx context.Context, _, _ string) (net.Conn, error) {
		return r.net.listener.DialContext(ctx)
	}))
}

func (r *kafkaRig) awaitIdle() {
	r.t.Helper()
	r.d.Await("an empty backlog", func() bool {
		d := r.describe()
		return d.Backlog != nil && d.Backlog.Bytes == 0 && !d.Loading
	})
}

func (r *kafkaRig) records(options ...kgo.Opt) []topic.Record {
	reader := must.Get(topic.NewReader(topicName, r.direct(options...)...))
	defer reader.Close()
	must.Succeed(r.t, reader.Poll(r.t.Context(), time.Second))
	return reader.Records
}

// expectDelivery also reads the records of aborted transactions, which must not be the last either.
func (r *kafkaRig) expectDelivery() []topic.Record {
	r.t.Helper()
	r.awaitIdle()
	committed, values := r.records(), r.values()
	must.Succeed(r.t, topic.CheckOrder(committed, r.initial))
	must.Succeed(r.t, topic.CheckLast(committed, values))
	must.Succeed(r.t, topic.CheckLast(r.records(kgo.FetchIsolationLevel(kgo.ReadUncommitted())), values))
	if gap := r.describe().Gap; gap != "" {
		r.t.Error(gap)
	}
	return committed
}

func (r *kafkaRig) problems() string {
	return string(must.Get(json.Marshal(r.n.Status(r.t.Context()).Problems)))
}

func (r *kafkaRig) awaitProblem(code string, listed bool) {
	r.t.Helper()
	r.d.Await(fmt.Sprintf("%s to be listed: %v", code, listed), func() bool {
		time.Sleep(time.Second)
		return strings.Contains(r.problems(), `"`+code+`"`) == listed
	})
}
