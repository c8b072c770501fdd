//go:build unix

package compose

import (
	"context"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// Both images build from a context that has only the binary. The development image is reachable
// from outside its container, and the default one runs serve.
func TestImages(t *testing.T) {
	harness.SoakOnly(t)
	requireDocker(t)
	alone(t)
	d := &deployment{t: t}
	folder := t.TempDir()
	copyBinary(t, filepath.Join(folder, "roundtable"))
	build := func(tag string, more ...string) {
		args := append([]string{"build", "-q", "-t", tag, "-f", "../../deploy/compose/Dockerfile.binary"}, more...)
		if d.docker(append(args, folder)...); t.Failed() {
			t.FailNow() // docker run would look for a missing image in a registry
		}
		t.Cleanup(func() { d.docker("image", "rm", "-f", tag) })
	}

	dev := project + ":dev"
	build(dev, "--target", "dev")
	started := d.docker("run", "-d", "-p", "127.0.0.1::8000", "--entrypoint", "java",
		dev, "-Djava.library.path=./DynamoDBLocal_lib", "-jar", "DynamoDBLocal.jar", "-sharedDb", "-dbPath", "./data")
	if len(started) != 1 {
		t.Fatalf("docker run says %q", started)
	}
	container := started[0]
	t.Cleanup(func() { d.docker("rm", "-f", "-v", container) })
	defer d.checkLogs(container)
	at := strings.Join(d.docker("port", container, "8000"), "")
	client := harness.DefaultClient("eu-west-1", "http://"+at)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := local.Until(ctx, "an answer from the container", func(ctx context.Context) (bool, error) {
		_, err := client.ListTables(ctx, nil)
		return err == nil, err
	}); err != nil {
		t.Errorf("%v\n%s", err, d.docker("logs", container))
	}

	checkDevRegions(t, d, dev)
	checkDevLoad(t, d, dev)

	serve := project + ":serve"
	build(serve)
	if got := strings.Join(d.docker("image", "inspect", "-f", "{{.Config.Entrypoint}} {{.Config.Cmd}}", serve), " "); got != "[/roundtable] [serve]" {
		t.Errorf("the image that is built without a target runs %s", got)
	}
}

// checkDevRegions uses linked regions from outside their container, through one published port.
func checkDevRegions(t *testing.T, d *deployment, image string) {
	for port, args := range map[string][]string{"8000": {"--regions", "a,b"}, "9000": {"-jar", "DynamoDBLocal.jar", "-port", "9000", "--regions", "a,b"}} {
		container := strings.Join(d.docker(append([]string{"run", "-d", "-p", "127.0.0.1::" + port, image}, args...)...), "")
		t.Cleanup(func() { d.docker("rm", "-f", "-v", container) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := local.Until(ctx, "the container to be healthy", func(context.Context) (bool, error) {
			return slices.Equal(d.docker("inspect", "-f", "{{.State.Health.Status}}", container), []string{"healthy"}), nil
		}); err != nil {
			t.Fatalf("%v\n%s", err, d.docker("logs", container))
		}
		endpoint := "http://" + strings.Join(d.docker("port", container, port), "")
		a := dynamo.Endpoint{URL: endpoint, Region: "a", Client: http.DefaultClient, Credentials: aws.Credentials{AccessKeyID: "any", SecretAccessKey: "any"}}
		for _, call := range [][2]string{
			{"CreateTable", `{"TableName":"orders","BillingMode":"PAY_PER_REQUEST","KeySchema":[{"AttributeName":"id","KeyType":"HASH"}],` +
				`"AttributeDefinitions":[{"AttributeName":"id","AttributeType":"S"}]}`},
			{"UpdateTable", `{"TableName":"orders","ReplicaUpdates":[{"Create":{"RegionName":"b"}}]}`},
		} {
			if status, body, err := a.Call(ctx, "DynamoDB_20120810."+call[0], call[1]); status != http.StatusOK {
				t.Fatalf("%s: %s, %v", call[0], body, err)
			}
		}
		for _, route := range []string{"POST /dev/converge", "GET /conflicts/orders?region=b", "GET /console/", "POST /dev/reset"} {
			method, path, _ := strings.Cut(route, " ")
			request, err := http.NewRequestWithContext(ctx, method, endpoint+path, nil)
			if err != nil {
				t.Fatal(err)
			}
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			if _ = response.Body.Close(); response.StatusCode != http.StatusOK {
				t.Errorf("%s: %s", route, response.Status)
			}
		}
		d.checkLogs(container)
	}
}

// checkDevLoad expects the first answer of a container to include the items of a mounted folder.
func checkDevLoad(t *testing.T, d *deployment, image string) {
	folder := t.TempDir()
	for name, content := range map[string]string{
		"template.yaml": "Resources:\n  orders:\n    Type: AWS::Serverless::SimpleTable\n",
		"orders.json":   `[{"id": "1"}, {"id": "2"}]`,
	} {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	container := strings.Join(d.docker("run", "-d", "-p", "127.0.0.1::8000", "-v", folder+":/db", image, "-inMemory", "--load", "/db"), "")
	t.Cleanup(func() { d.docker("rm", "-f", "-v", container) })
	e := dynamo.Endpoint{
		URL: "http://" + strings.Join(d.docker("port", container, "8000"), ""), Region: "us-east-1", Client: http.DefaultClient,
		Credentials: aws.Credentials{AccessKeyID: "any", SecretAccessKey: "any"},
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var body []byte
	err := local.Until(ctx, "an answer from the container", func(ctx context.Context) (_ bool, err error) {
		_, body, err = e.Call(ctx, "DynamoDB_20120810.Scan", `{"TableName":"orders"}`)
		return err == nil, err
	})
	if err != nil || !strings.Contains(string(body), `"Count":2`) {
		t.Errorf("the first Scan got %s, %v\n%s", body, err, d.docker("logs", container))
	}
}

// copyBinary copies the binary under test to where docker is to find it.
func copyBinary(t *testing.T, to string) {
	t.Helper()
	from, err := os.Open(os.Getenv("ROUNDTABLE_BINARY"))
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	file, err := os.OpenFile(to, os.O_CREATE|os.O_WRONLY, 0o755)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(file, from); err != nil {
		t.Fatal(err)
	}
	if err := file.Close(); err != nil {
		t.Fatal(err)
	}
}
