//go:build unix

package compose

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// Setups written for DynamoDB Local work with only the image name changed.
func TestReplacesDynamoDBLocal(t *testing.T) {
	harness.SoakOnly(t)
	d := newDeployment(t)
	compose := startLocalSetups(d)

	// Goroutines, unlike t.Parallel, are not limited to the number of CPUs. The cases mostly wait.
	var cases sync.WaitGroup
	defer cases.Wait()
	for service, check := range map[string]func(*localContainer){
		"defaults":          checkWaitStrategies,
		"bind-mount":        checkVolumeKeepsData,
		"named-volume":      checkVolumeKeepsData,
		"named-user":        func(c *localContainer) { c.wantOutput("dynamodblocal 1000", "echo $(whoami) $(id -u)") },
		"numeric-user":      func(c *localContainer) { c.wantOutput("1234", "stat -c %u $(mktemp)") },
		"java-entry-point":  checkIndexIsDelayed,
		"other-port":        func(c *localContainer) { c.wantOutput("roundtable version", "java -jar DynamoDBLocal.jar -version") },
		"shell-entry-point": func(c *localContainer) { c.wantOutput("/bin/sh", "cat /proc/1/cmdline") },
	} {
		cases.Go(func() {
			t.Run(service, func(t *testing.T) {
				c := &localContainer{deployment: &deployment{t: t}, service: service, compose: compose}
				c.awaitHealthy()
				c.call("CreateTable", `{"TableName":"orders","BillingMode":"PAY_PER_REQUEST",`+
					`"KeySchema":[{"AttributeName":"id","KeyType":"HASH"}],"AttributeDefinitions":[{"AttributeName":"id","AttributeType":"S"}]}`, "ACTIVE")
				c.call("PutItem", `{"TableName":"orders","Item":{"id":{"S":"first"}}}`, "")
				check(c)
			})
		})
	}
}

// startLocalSetups builds the development image as a release does, and starts the services of
// testdata/dynamodb-local.yaml. It returns the command line of Compose for them.
func startLocalSetups(d *deployment) []string {
	t := d.t
	const image = project + ":local" // which the deployment removes
	dir := t.TempDir()
	copyBinary(t, filepath.Join(dir, "roundtable"))
	d.bash(5*time.Minute, os.Environ(), "../../deploy/release/image.sh", dir, "dev", image)

	setups, err := os.ReadFile("testdata/dynamodb-local.yaml")
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "compose.yaml")
	if err := os.WriteFile(file, []byte(strings.ReplaceAll(string(setups), "amazon/dynamodb-local", image)), 0o644); err != nil {
		t.Fatal(err)
	}
	// The files in the bind mount belong to root, which the test may not be.
	t.Cleanup(func() {
		if containers := d.owned("container"); len(containers) > 0 {
			d.docker(append([]string{"stop", "-t", "0"}, containers...)...)
		}
		d.docker("run", "--rm", "--network", "none", "-v", dir+":/test", "--entrypoint", "rm", image, "-rf", "/test/data")
	})
	compose := append(strings.Fields(composeCommand()), "-p", project, "-f", file)
	d.run(append(compose, "up", "-d")...)
	return compose
}

// run runs a program, and returns its standard output and error.
func (d *deployment) run(args ...string) string {
	d.t.Helper()
	ctx, cancel := context.WithTimeout(d.t.Context(), 3*time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput()
	if err != nil {
		d.t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

// localContainer is the container of one service.
type localContainer struct {
	*deployment
	service string
	compose []string

	id, endpoint string // set by awaitHealthy
}

func (c *localContainer) awaitHealthy() {
	c.t.Helper()
	c.id = strings.Join(c.docker("ps", "-aq", "--filter", "label=com.docker.compose.project="+project,
		"--filter", "label=com.docker.compose.service="+c.service), "")
	c.await("the container to be healthy", func() (bool, error) {
		state := c.run("docker", "inspect", "-f", "{{.State.Status}} {{json .State.Health}}", c.id)
		if !strings.HasPrefix(state, "running") {
			c.t.Fatalf("the container is %s", state)
		}
		if strings.Contains(state, `"Status":"healthy"`) {
			return true, nil
		}
		time.Sleep(time.Second) // polling docker would take the CPU from the containers
		return false, fmt.Errorf("the container is %s", state)
	})
	_, address, _ := strings.Cut(c.run("docker", "port", c.id), "-> ")
	c.endpoint = "http://" + strings.TrimSpace(address)
}

func (c *localContainer) await(what string, ok func() (bool, error)) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Minute)
	defer cancel()
	if err := local.Until(ctx, what, func(context.Context) (bool, error) { return ok() }); err != nil {
		c.t.Fatal(err)
	}
}

// call requires an operation to succeed with a response that contains want, and returns that response.
func (c *localContainer) call(operation, request, want string) string {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	e := dynamo.Endpoint{URL: c.endpoint, Region: "local", Client: http.DefaultClient, Credentials: aws.Credentials{AccessKeyID: "any", SecretAccessKey: "any"}}
	status, body, err := e.Call(ctx, "DynamoDB_20120810."+operation, request)
	if status != http.StatusOK || !strings.Contains(string(body), want) {
		c.t.Fatalf("%s: status %d, %s, %v; want %q", operation, status, body, err, want)
	}
	return string(body)
}

// wantOutput requires a shell command in the container to succeed and print want.
func (c *localContainer) wantOutput(want, script string) {
	c.t.Helper()
	if out := c.run("docker", "exec", c.id, "/bin/sh", "-c", script); !strings.Contains(out, want) {
		c.t.Errorf("%s printed %q, want %q", script, out, want)
	}
}

// checkWaitStrategies checks what Testcontainers modules wait for.
func checkWaitStrategies(c *localContainer) {
	c.await("the startup message", func() (bool, error) {
		log := c.run("docker", "logs", c.id)
		return strings.Contains(log, "Initializing DynamoDB Local with the following configuration") && strings.Contains(log, "CorsParams:"),
			fmt.Errorf("the log is %q", log)
	})
	c.wantOutput(":1F40", "cat /proc/net/tcp* | awk '{print $2}' | grep -i :1f40")
	response, err := http.Get(c.endpoint)
	if err != nil {
		c.t.Fatal(err)
	}
	if response.Body.Close(); response.StatusCode != http.StatusBadRequest {
		c.t.Errorf("GET / = %s, want 400", response.Status)
	}
}

// composeMu serializes the runs of Compose. It lists the project's containers and then inspects each,
// which fails if another run has removed one in between.
var composeMu sync.Mutex

func (c *localContainer) recreate() {
	c.t.Helper()
	composeMu.Lock()
	defer composeMu.Unlock()
	c.run(slices.Concat(c.compose, []string{"up", "-d", "--force-recreate", c.service})...)
}

func checkVolumeKeepsData(c *localContainer) {
	c.checkLogs(c.id)
	c.recreate()
	c.awaitHealthy()
	c.call("GetItem", `{"TableName":"orders","Key":{"id":{"S":"first"}},"ConsistentRead":true}`, "first")
}

func checkIndexIsDelayed(c *localContainer) {
	began := time.Now()
	c.call("UpdateTable", `{"TableName":"orders","AttributeDefinitions":[{"AttributeName":"shop","AttributeType":"S"}],`+
		`"GlobalSecondaryIndexUpdates":[{"Create":{"IndexName":"by-shop","KeySchema":[{"AttributeName":"shop","KeyType":"HASH"}],`+
		`"Projection":{"ProjectionType":"ALL"}}}]}`, `"IndexStatus":"CREATING"`)
	c.await("the index", func() (bool, error) {
		return strings.Contains(c.call("DescribeTable", `{"TableName":"orders"}`, ""), `"IndexStatus":"ACTIVE"`), nil
	})
	if took := time.Since(began); took < 5*time.Second {
		c.t.Errorf("the index was ACTIVE after %v", took)
	}
}
