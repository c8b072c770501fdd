package integration

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/destination/kafka"
	"github.com/roundtabledb/roundtable/region/process"
)

func writeFile(t *testing.T, name, content string) string {
	path := filepath.Join(t.TempDir(), name)
	must.Succeed(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// certify returns the files of a self-signed certificate, which is valid in virtual time too.
func certify(t *testing.T) (certFile, keyFile string) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	must.Succeed(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotAfter: time.Now().AddDate(1, 0, 0), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true,
	}
	encode := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	return writeFile(t, "cert", encode("CERTIFICATE", must.Get(x509.CreateCertificate(rand.Reader, template, template, public, private)))),
		writeFile(t, "key", encode("PRIVATE KEY", must.Get(x509.MarshalPKCS8PrivateKey(private))))
}

func TestKafkaTLSAndSASL(t *testing.T) {
	cert, key := certify(t)
	pair, roots := must.Get(tls.LoadX509KeyPair(cert, key)), x509.NewCertPool()
	roots.AddCert(pair.Leaf)
	broker := []kfake.Opt{kfake.EnableSASL(), kfake.TLS(&tls.Config{Certificates: []tls.Certificate{pair}, ClientCAs: roots, ClientAuth: tls.RequireAndVerifyClientCert})}
	password, secured := writeFile(t, "password", "hunter2\n"), fmt.Sprintf("ca=%s&cert=%[1]s&key=%s", cert, key)
	var urls, passwords []string
	add := func(name, scheme, parameters, file string) {
		urls, passwords = append(urls, fmt.Sprintf("%s=%s://alice@%s?%s", name, scheme, address, parameters)), append(passwords, name+"="+file)
	}
	mechanisms := []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"}
	for _, m := range mechanisms {
		broker = append(broker, kfake.Superuser(m, "alice", "hunter2"))
		add(m, "kafka+tls", secured+"&sasl="+m, password)
		add("wrong-"+m, "kafka+tls", secured+"&sasl="+m, writeFile(t, "wrong", "hunter3"))
	}
	add("no-ca", "kafka+tls", "sasl=plain", password)
	add("no-cert", "kafka+tls", "sasl=plain&ca="+cert, password)
	add("no-tls", "kafka", "sasl=plain", password)
	configure := func(c *process.Config) {
		c.Destinations.Kafka.URLs, c.Destinations.Kafka.PasswordFiles = urls, passwords
	}
	runKafka(t, processtest.Options{Partitions: 1, Configure: configure}, func(r *kafkaRig) {
		path := func(cluster string) string { return "/kafka/events/create?source=orders&topic=changes&to=" + cluster }
		var shown string
		for cluster, want := range map[string]string{"no-ca": "untrusted", "no-cert": "refused the login", "no-tls": "cannot send"} {
			shown += r.expectRefusal(path(cluster), want)
		}
		for _, m := range mechanisms {
			shown += r.expectRefusal(path("wrong-"+m), "refused the login")
			r.request(http.MethodPost, path(m))
			must.Succeed(r.t, os.WriteFile(password, []byte("hunter3"), 0o600))
			r.put("k", 0)
			r.awaitProblem("kafka_login_refused", true)
			shown += r.problems()
			must.Succeed(r.t, os.WriteFile(password, []byte("hunter2"), 0o600))
			r.awaitProblem("kafka_login_refused", false)
			if d := r.request(http.MethodPost, "/kafka/events/delete"); d.Gap != "" {
				r.t.Error(d.Gap)
			}
		}
		var offsets int64
		for _, p := range r.broker.PartitionInfos(topicName) {
			offsets += p.HighWatermark
		}
		if want := 2 * len(mechanisms); offsets != int64(want) { // each record is followed by its commit
			r.t.Errorf("the topic has %d entries, want %d", offsets, want)
		}
		if strings.Contains(shown, "hunter") || strings.Contains(shown, "alice") || strings.Contains(shown, address) {
			r.t.Errorf("settings are shown: %s", shown)
		}
	}, broker...)
}

func TestKafkaConfig(t *testing.T) {
	password := []string{"a=" + writeFile(t, "password", "hunter2")}
	for want, c := range map[string]kafka.Config{
		"expected NAME=URL":  {URLs: []string{"kafka://u:hunter2@h:1"}},
		"given twice":        {URLs: []string{"a=kafka://h:1,a=kafka://h:2"}},
		"must have the form": {URLs: []string{"a=http://h:1"}},
		"contain a password": {URLs: []string{"a=kafka://u:hunter2@h:1?sasl=plain"}},
		"parameters can be":  {URLs: []string{"a=kafka://h:1?password=hunter2"}},
		"a host and a port":  {URLs: []string{"a=kafka://h:1?broker=hunter2"}},
		"require kafka+tls":  {URLs: []string{"a=kafka://h:1?ca=x"}},
		"require each other": {URLs: []string{"a=kafka+tls://h:1?cert=x"}},
		"no PEM certificate": {URLs: []string{"a=kafka+tls://h:1?ca=" + writeFile(t, "ca", "hunter2")}},
		"a login needs":      {URLs: []string{"a=kafka://h:1"}, PasswordFiles: password},
		"sasl must be":       {URLs: []string{"a=kafka://u@h:1?sasl=hunter2"}, PasswordFiles: password},
		"read the password":  {URLs: []string{"a=kafka://u@h:1?sasl=plain"}, PasswordFiles: []string{"a=hunter2"}},
		"names a cluster":    {PasswordFiles: password},
	} {
		if got := fmt.Sprint(c.Check()); !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestKafkaLoginNeedsTLS(t *testing.T) {
	password := []string{"a=" + writeFile(t, "password", "hunter2")}
	for url, refused := range map[string]bool{
		"kafka://u@h:1?sasl=plain": true, "kafka://u@h:1?sasl=scram-sha-512": true, "kafka://u@localhost:1?sasl=plain&broker=h:1": true,
		"kafka://u@localhost:1?sasl=plain": false, "kafka+tls://u@h:1?sasl=plain": false, "kafka+plaintext://u@h:1?sasl=plain": false,
	} {
		err := kafka.Config{URLs: []string{"a=" + url}, PasswordFiles: password}.Check()
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), "kafka+plaintext://") {
			t.Errorf("%s: %v", url, err)
		}
	}
	must.Succeed(t, kafka.Config{URLs: []string{"a=kafka://h:1"}}.Check())
}

func TestLoginIsNotSentToAnAdvertisedRemoteBroker(t *testing.T) {
	password := writeFile(t, "password", "hunter2")
	configure := func(c *process.Config) {
		c.Destinations.Kafka.URLs = []string{"main=kafka://alice@" + address + "?sasl=plain", "open=kafka+plaintext://alice@" + address + "?sasl=plain"}
		c.Destinations.Kafka.PasswordFiles = []string{"main=" + password, "open=" + password}
	}
	runKafka(t, processtest.Options{Partitions: 1, Configure: configure}, func(r *kafkaRig) {
		r.net.listener.remote.Store(true)
		r.expectRefusal(createPath, "kafka+plaintext://")
		r.request(http.MethodPost, "/kafka/other/create?source=orders&topic=changes&to=open")
		r.request(http.MethodPost, "/kafka/other/delete")
		r.net.listener.remote.Store(false)
		r.request(http.MethodPost, createPath)
	}, kfake.EnableSASL(), kfake.Superuser("PLAIN", "alice", "hunter2"))
}

func TestWhichKafkaDestinationsMayBeCreated(t *testing.T) {
	const (
		create = `{"Effect": "Allow", "Action": "roundtable:CreateKafkaDestination", "Resource": "arn:aws:roundtable:eu:*:kafka-destination/events"}`
		scan   = `{"Effect": "Allow", "Action": "dynamodb:Scan", "Resource": "*"}`
	)
	var users []string
	for name, statements := range map[string][]string{
		"key": {`{"Effect": "Allow", "Action": "*", "Resource": "*"}`}, "owner": {create, scan}, "reader": {scan}, "operator": {create},
		"denied": {create, scan, `{"Effect": "Deny", "Action": "dynamodb:GetItem", "Resource": "*"}`},
	} {
		users = append(users, fmt.Sprintf(`%q: {"AccessKeys": [{"AccessKeyId": %[1]q, "SecretAccessKey": "secret"}], "Policies": [{"Statement": [%s]}]}`,
			name, strings.Join(statements, ",")))
	}
	credentials := writeFile(t, "credentials", `{"Users": {`+strings.Join(users, ",")+`}}`)
	runKafka(t, processtest.Options{Configure: func(c *process.Config) { c.Credentials = credentials }}, func(r *kafkaRig) {
		for user, want := range map[string]string{"reader": "roundtable:CreateKafkaDestination", "operator": "dynamodb:Scan", "denied": "dynamodb:GetItem"} {
			if status, body := r.requestAs(user, http.MethodPost, createPath); status != http.StatusForbidden || !strings.Contains(body, want) {
				r.t.Errorf("%s: %d %s", user, status, body)
			}
		}
		r.expectRefusal(createPath+"2", "the topic does not exist")
		r.expectRefusal(createPath+"/2", "a topic's name")
		r.expectRefusal(createPath+"&existing-items=yes", "true or false")
		r.expectRefusal(strings.Replace(createPath, "events", "-", 1), "a destination's name")
		r.expectRefusal(strings.Replace(createPath, "main", "other", 1), "no --kafka-cluster")
		r.expectRefusal(strings.Replace(createPath, "orders", "other", 1), "does not exist")
		r.expectRefusal("/kafka/events/delete", "does not exist")
		if all := r.n.Record(table).Kafka; len(all) != 0 || r.broker.TopicInfo(topicName+"2") != nil {
			r.t.Fatalf("refused requests left a topic, or %+v", all)
		}
		if status, body := r.requestAs("owner", http.MethodPost, createPath); status != http.StatusOK || !strings.Contains(body, "ACTIVE") {
			r.t.Errorf("%d %s", status, body)
		}
		r.expectRefusal(createPath, "already exists")
		r.expectRefusal(strings.Replace(createPath, "events", "second", 1), "already sends")
		for i := range 8 {
			must.Succeed(r.t, r.broker.CreateTopic(fmt.Sprint(topicName, i), 1, nil))
			if path := fmt.Sprintf("/kafka/d%d/create?source=orders&to=main&topic=changes%[1]d", i); i < 7 {
				r.request(http.MethodPost, path)
			} else {
				r.expectRefusal(path, "already has 8")
			}
		}
	})
}
