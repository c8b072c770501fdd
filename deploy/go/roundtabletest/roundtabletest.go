// Package roundtabletest runs linked Roundtable regions for a Go test, for code that uses DynamoDB
// or its global tables. It starts the roundtable binary and imports only the standard library, so
// it works with any version of the AWS SDK.
//
//	rt := roundtabletest.Start(t, "us-east-1", "eu-west-1")
//	rt.CreateGlobalTable("orders", "id")
//	client := dynamodb.New(dynamodb.Options{
//		Region:       "us-east-1",
//		BaseEndpoint: aws.String(rt.Endpoint("us-east-1")),
//		Credentials:  credentials.NewStaticCredentialsProvider(roundtabletest.AccessKeyID, roundtabletest.SecretAccessKey, ""),
//	})
//
// The binary is the one that the variable ROUNDTABLE_BINARY names, or else roundtable on PATH or in
// the folder that go install writes to:
//
//	go install github.com/roundtabledb/roundtable/cmd/roundtable@latest
//
// Each call of Start has its own process, with data in memory and free loopback ports, so tests can
// run in parallel. The process stops when the test ends, even if the test binary is killed. If the
// test has failed, the process's warnings are added to its log.
//
// A method that fails calls t.Fatal, so call methods from the test's goroutine. Subtests use
// [Deployment.With].
package roundtabletest

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"
)

// The credentials for clients. The regions accept any, but with the flag --isolate-access-keys
// the methods of a Deployment act on the regions of this key.
const (
	AccessKeyID     = "test"
	SecretAccessKey = "test"
)

const (
	startTimeout    = time.Minute
	convergeTimeout = 30 * time.Second
)

// Options are the settings of [StartWith].
type Options struct {
	// Regions names the regions. The default is us-east-1 alone. Strong tables need three.
	Regions []string
	// Args are further flags of "roundtable dev".
	Args []string
	// Binary is the path of the program to run. The package comment describes the default.
	Binary string
	// Timeout limits the wait until the regions are ready. The default is one minute.
	Timeout time.Duration
	// Load lists templates, models, seed files and folders, as for "roundtable dev --load". The
	// regions have their tables and items at the start, and again after each Reset.
	Load []string
}

// Deployment is a set of linked regions of one node each.
type Deployment struct {
	t         testing.TB
	process   *process
	transport *http.Transport
	control   string // the endpoint with the /dev routes
	regions   []string
	endpoints map[string]string
}

// Start starts the named regions, or us-east-1 if none is named. It returns once global tables can
// be created.
func Start(t testing.TB, regions ...string) *Deployment {
	t.Helper()
	return StartWith(t, Options{Regions: regions})
}

// StartWith is like Start, with more settings.
func StartWith(t testing.TB, o Options) *Deployment {
	t.Helper()
	if len(o.Regions) == 0 {
		o.Regions = []string{"us-east-1"}
	}
	if o.Timeout == 0 {
		o.Timeout = startTimeout
	}
	// The default transport belongs to the application, and would keep connections after the test.
	d := &Deployment{t: t, transport: new(http.Transport), endpoints: map[string]string{}}
	var err error
	if o.Binary == "" {
		o.Binary, err = findBinary()
		d.check("Start", err)
	}
	args := []string{"dev", "--regions", strings.Join(o.Regions, ","), "--exit-on-stdin-close", "--log-level", "warn"}
	for _, path := range o.Load {
		args = append(args, "--load="+path)
	}
	d.process, err = startProcess(o.Binary, append(args, o.Args...))
	d.check("Start", err)
	if err := d.awaitEndpoints(o.Timeout); err != nil {
		d.process.kill()
		d.check("Start", err)
	}
	t.Cleanup(d.stop)
	return d
}

func (d *Deployment) awaitEndpoints(timeout time.Duration) error {
	line, err := d.process.firstLine(timeout)
	if err != nil {
		return err
	}
	var ready struct {
		Endpoint string
		Regions  []struct{ Name, Endpoint string }
	}
	if json.Unmarshal([]byte(line), &ready) != nil || ready.Endpoint == "" || len(ready.Regions) == 0 {
		return d.process.errorf("printed %q instead of its endpoints", line)
	}
	d.control = ready.Endpoint
	for _, region := range ready.Regions {
		d.regions = append(d.regions, region.Name)
		d.endpoints[region.Name] = region.Endpoint
	}
	return nil
}

func (d *Deployment) stop() {
	log := d.process.stderr.String() // before the regions warn of each other's shutdown
	d.transport.CloseIdleConnections()
	if err := d.process.stop(); err != nil {
		d.t.Errorf("roundtabletest: %v", err)
	} else if d.t.Failed() && log != "" {
		d.t.Logf("roundtabletest: log of the regions:\n%s", log)
	}
}

// With returns the same regions with methods that fail t instead, such as a subtest.
func (d *Deployment) With(t testing.TB) *Deployment {
	with := *d
	with.t = t
	return &with
}

func (d *Deployment) check(method string, err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatalf("roundtabletest: %s: %v", method, err)
	}
}

// Regions returns the names of the regions, in the order given to Start.
func (d *Deployment) Regions() []string { return slices.Clone(d.regions) }

// Endpoint returns the URL of a region. It stays the same across resets.
func (d *Deployment) Endpoint(region string) string {
	d.t.Helper()
	endpoint, ok := d.endpoints[region]
	if !ok {
		d.t.Fatalf("roundtabletest: unknown region %q: the regions are %s", region, strings.Join(d.regions, ", "))
	}
	return endpoint
}

// CreateGlobalTable creates an on-demand table with a replica in every region, and waits until all
// are active. Its keys are strings. For any other table, call CreateTable and then Replicate.
func (d *Deployment) CreateGlobalTable(name, partitionKey string, sortKey ...string) {
	d.t.Helper()
	if len(sortKey) > 1 {
		d.t.Fatalf("roundtabletest: CreateGlobalTable: a table has at most one sort key, not %q", sortKey)
	}
	var schema, attributes []object
	for i, key := range append([]string{partitionKey}, sortKey...) {
		schema = append(schema, object{"AttributeName": key, "KeyType": []string{"HASH", "RANGE"}[i]})
		attributes = append(attributes, object{"AttributeName": key, "AttributeType": "S"})
	}
	_, err := d.call(d.regions[0], "CreateTable",
		object{"TableName": name, "BillingMode": "PAY_PER_REQUEST", "KeySchema": schema, "AttributeDefinitions": attributes})
	d.check("CreateGlobalTable", err)
	d.Replicate(name)
}

// Replicate gives a table of the first region a replica in every other, and waits until all are active.
func (d *Deployment) Replicate(table string) {
	d.t.Helper()
	for _, region := range d.regions[1:] {
		_, err := d.call(d.regions[0], "UpdateTable",
			object{"TableName": table, "ReplicaUpdates": []object{{"Create": object{"RegionName": region}}}})
		d.check("add a replica in "+region, err)
		d.Converge()
	}
}

// Cut cuts the links among the regions in both directions. A single region is cut off from all
// others. Clients still reach every region.
func (d *Deployment) Cut(regions ...string) {
	d.t.Helper()
	d.check("Cut", d.post("cut", selecting(regions), 0))
}

// Delay sets a one-way delay of at most two seconds on the links that Cut would select, or on all
// links if no region is named.
func (d *Deployment) Delay(delay time.Duration, regions ...string) {
	d.t.Helper()
	body := selecting(regions)
	body["delay"] = delay.String()
	d.check("Delay", d.post("delay", body, 0))
}

// Heal removes the cuts and delays of the links that Delay would select.
func (d *Deployment) Heal(regions ...string) {
	d.t.Helper()
	d.check("Heal", d.post("heal", selecting(regions), 0))
}

// selecting returns a request body with a list of regions that is never null.
func selecting(regions []string) object { return object{"regions": append([]string{}, regions...)} }

// Converge waits until all replicas are active and have every write acknowledged before the call.
// It fails the test after 30 seconds.
func (d *Deployment) Converge() {
	d.t.Helper()
	d.check("Converge", d.TryConverge(convergeTimeout))
}

// TryConverge is like Converge, but returns an error that says what it was still waiting for.
func (d *Deployment) TryConverge(timeout time.Duration) error {
	return d.post("converge", object{"timeout": timeout.String()}, max(0, timeout))
}

// AdvanceTime moves the clock of all regions forward, by at most four years in total. When it
// returns, items whose TTL has passed are deleted, and so are stream records past their retention.
func (d *Deployment) AdvanceTime(by time.Duration) {
	d.t.Helper()
	d.check("AdvanceTime", d.post("advance-time", object{"by": by.String()}, 0))
}

// Now returns the time of the regions, from which to compute TTL values.
func (d *Deployment) Now() time.Time {
	d.t.Helper()
	answer, err := d.request(http.MethodGet, d.control+"/dev?accessKeyId="+AccessKeyID, http.Header{}, nil, 0)
	d.check("Now", err)
	var state struct{ Time time.Time }
	d.check("Now", json.Unmarshal(answer, &state))
	return state.Time
}

// Reset deletes all data, heals all links and returns to the machine's time. Clients keep working.
func (d *Deployment) Reset() {
	d.t.Helper()
	d.check("Reset", d.post("reset", object{}, 0))
}
