package kafka

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/roundtabledb/roundtable/region/destination"
)

var (
	// namePattern applies to clusters and destinations.
	namePattern  = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,127}$`)
	topicPattern = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,249}$`)
)

// Config lists the Kafka clusters that destinations may use. The zero value has none.
type Config struct {
	// URLs have the form NAME=URL, and PasswordFiles the form NAME=PATH. An entry may hold several,
	// separated by commas or white space, since an environment variable cannot be repeated.
	URLs, PasswordFiles []string
	// Dial replaces the network in tests.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Check returns the error with which the feature would fail to start.
func (c Config) Check() error {
	_, err := c.parse()
	return err
}

// Names lists the clusters of a valid configuration, in no order.
func (c Config) Names() []string {
	urls, _ := destination.ParsePairs(c.URLs, namePattern)
	return slices.Collect(maps.Keys(urls))
}

// SecretFiles returns the paths of the passwords and private keys of a valid configuration, by setting.
func (c Config) SecretFiles() map[string]string {
	files := map[string]string{}
	all, _ := c.parse()
	for name, b := range all {
		files["kafka-password-file "+name], files["kafka-cluster "+name+" key"] = b.passwordFile, b.keyFile
	}
	maps.DeleteFunc(files, func(_, path string) bool { return path == "" })
	return files
}

// parse checks the configuration without connecting. Its errors quote no part of a URL but a path.
func (c Config) parse() (map[string]*brokers, error) {
	urls, err := destination.ParsePairs(c.URLs, namePattern)
	if err != nil {
		return nil, fmt.Errorf("--kafka-cluster: %w; expected NAME=URL", err)
	}
	files, err := destination.ParsePairs(c.PasswordFiles, namePattern)
	if err != nil {
		return nil, fmt.Errorf("--kafka-password-file: %w; expected NAME=PATH", err)
	}
	all := map[string]*brokers{}
	for name, text := range urls {
		b := &brokers{passwordFile: files[name], dial: c.Dial}
		if err = b.parseURL(text); err == nil {
			_, err = b.options(func() {})
		}
		if err == nil && slices.ContainsFunc(b.seeds, b.exposesLogin) {
			err = errPlaintextLogin
		}
		if err != nil {
			return nil, fmt.Errorf("--kafka-cluster %s: %w", name, err)
		}
		delete(files, name)
		all[name] = b
	}
	if len(files) > 0 {
		return nil, errors.New("--kafka-password-file names a cluster that --kafka-cluster does not")
	}
	return all, nil
}

// brokers is how to reach one Kafka cluster.
type brokers struct {
	seeds                         []string
	tls, allowsPlaintextLogin     bool
	caFile, certFile, keyFile     string
	mechanism, user, passwordFile string
	dial                          func(ctx context.Context, network, address string) (net.Conn, error)
}

func (b *brokers) parseURL(text string) error {
	u, err := url.Parse(text)
	if err != nil || !slices.Contains([]string{"kafka", "kafka+tls", "kafka+plaintext"}, u.Scheme) || strings.Trim(u.Path, "/") != "" || u.Fragment != "" {
		return errors.New("the URL must have the form kafka://HOST:PORT or kafka+tls://HOST:PORT")
	}
	if _, set := u.User.Password(); set {
		return errors.New("the URL must not contain a password: use --kafka-password-file")
	}
	query, err := url.ParseQuery(u.RawQuery)
	b.seeds, b.tls, b.user = append([]string{u.Host}, query["broker"]...), u.Scheme == "kafka+tls", u.User.Username()
	b.allowsPlaintextLogin = u.Scheme == "kafka+plaintext"
	delete(query, "broker")
	for name, value := range map[string]*string{"ca": &b.caFile, "cert": &b.certFile, "key": &b.keyFile, "sasl": &b.mechanism} {
		if len(query[name]) == 1 {
			*value = query.Get(name)
			delete(query, name)
		}
	}
	switch login := b.mechanism != ""; {
	case err != nil || len(query) > 0:
		return errors.New("the URL's parameters can be broker, and one each of sasl, ca, cert and key")
	case slices.ContainsFunc(b.seeds, func(seed string) bool { return !isAddress(seed) }):
		return errors.New("each broker needs a host and a port")
	case !b.tls && b.caFile+b.certFile+b.keyFile != "":
		return errors.New("ca, cert and key require kafka+tls://")
	case (b.certFile == "") != (b.keyFile == ""):
		return errors.New("cert and key require each other")
	case login != (b.user != "") || login != (b.passwordFile != ""):
		return errors.New("a login needs a user in the URL, the parameter sasl, and --kafka-password-file")
	}
	return nil
}

var errPlaintextLogin = errors.New("a login to a broker on another machine needs TLS: use kafka+tls://, or kafka+plaintext:// to log in without it")

// exposesLogin reports whether a login to a broker would cross the network without TLS, unless the URL allows that.
// SCRAM counts too, because a recorded exchange lets an attacker guess the password offline.
func (b *brokers) exposesLogin(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	return b.mechanism != "" && !b.tls && !b.allowsPlaintextLogin && !destination.IsLoopback(host)
}

func isAddress(text string) bool {
	host, port, err := net.SplitHostPort(text)
	number, _ := strconv.ParseUint(port, 10, 32)
	return err == nil && host != "" && number > 0 && number < 1<<16
}

// options reads the files again, so a renewed password or certificate needs no restart. onLogin is
// called when a login begins.
func (b *brokers) options(onLogin func()) ([]kgo.Opt, error) {
	config, err := b.tlsConfig()
	if err != nil {
		return nil, err
	}
	options := []kgo.Opt{kgo.SeedBrokers(b.seeds...), kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		return b.connect(ctx, network, address, config)
	})}
	if b.mechanism == "" {
		return options, nil
	}
	content, err := os.ReadFile(b.passwordFile)
	if err != nil {
		return nil, fmt.Errorf("read the password file: %w", errors.Unwrap(err)) // the path may be a misplaced password
	}
	password := strings.TrimRight(string(content), "\r\n")
	scramAuth := func(context.Context) (scram.Auth, error) {
		onLogin()
		return scram.Auth{User: b.user, Pass: password}, nil
	}
	switch mechanism := strings.ToLower(b.mechanism); {
	case password == "":
		return nil, errors.New("the password file is empty")
	case mechanism == "plain":
		return append(options, kgo.SASL(plain.Plain(func(context.Context) (plain.Auth, error) {
			onLogin()
			return plain.Auth{User: b.user, Pass: password}, nil
		}))), nil
	case mechanism == "scram-sha-256":
		return append(options, kgo.SASL(scram.Sha256(scramAuth))), nil
	case mechanism == "scram-sha-512":
		return append(options, kgo.SASL(scram.Sha512(scramAuth))), nil
	}
	return nil, errors.New("sasl must be plain, scram-sha-256 or scram-sha-512")
}

func (b *brokers) tlsConfig() (*tls.Config, error) {
	if !b.tls {
		return nil, nil
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if b.caFile != "" {
		content, err := os.ReadFile(b.caFile)
		if err != nil {
			return nil, fmt.Errorf("read ca: %w", err)
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(content) {
			return nil, errors.New("ca contains no PEM certificate")
		}
	}
	if b.certFile != "" {
		pair, err := tls.LoadX509KeyPair(b.certFile, b.keyFile)
		if err != nil {
			return nil, fmt.Errorf("read cert and key: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

// connect uses TLS unless config is nil.
func (b *brokers) connect(ctx context.Context, network, address string, config *tls.Config) (net.Conn, error) {
	if b.exposesLogin(address) { // a local broker may advertise others
		return nil, errPlaintextLogin
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	dial := b.dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	conn, err := dial(ctx, network, address)
	if err != nil || config == nil {
		return conn, err
	}
	config = config.Clone()
	config.ServerName, _, _ = net.SplitHostPort(address) // dial has accepted it
	secured := tls.Client(conn, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return secured, nil
}
