// Package known is the clients that are known to work with Roundtable. The tests of
// e2e/clients run every one of them, and docs/reference/compatibility.md lists them.
package known

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
)

// Client is a client library or tool, and the test that shows that it works.
type Client struct {
	Language, Name string
	// Shown is the file in e2e/clients that tests it.
	Shown string
	// manifest is the file in e2e/clients that pins its version, and pin is the text that precedes the version
	// there. Without them, the version is that of go.mod or Debian.
	manifest, pin string
}

// Clients is all of them, in the order in which they are listed.
var Clients = []Client{
	{Language: "Go", Name: "aws-sdk-go-v2", Shown: "dev_test.go"},
	{Language: "Go", Name: "aws-sdk-go-v2, streams", Shown: "streams_test.go"},
	{Language: "Go", Name: "guregu/dynamo", Shown: "dev_test.go"},
	{Language: "JavaScript", Name: "@aws-sdk/client-dynamodb", Shown: "javascript/sdk.js", manifest: "javascript/package.json", pin: `client-dynamodb": "`},
	{Language: "JavaScript", Name: "@aws-sdk/lib-dynamodb", Shown: "javascript/document.js", manifest: "javascript/package.json", pin: `lib-dynamodb": "`},
	{Language: "JavaScript", Name: "ElectroDB", Shown: "javascript/electrodb.js", manifest: "javascript/package.json", pin: `electrodb": "`},
	{Language: "JavaScript", Name: "Dynamoose", Shown: "javascript/dynamoose.js", manifest: "javascript/package.json", pin: `dynamoose": "`},
	{Language: "Python", Name: "boto3", Shown: "testdata/boto3_resources.py"},
	{Language: "Python", Name: "boto3, streams", Shown: "testdata/boto3_stream.py"},
	{Language: "Python", Name: "PynamoDB", Shown: "python/models.py", manifest: "python/requirements.txt", pin: `pynamodb==`},
	{Language: "Java", Name: "AWS SDK 2, enhanced client", Shown: "java/Orders.java", manifest: "java/pom.xml", pin: `<artifactId>bom</artifactId>\s*<version>`},
	{Language: "Java", Name: "Kinesis Client Library 3, DynamoDB Streams adapter", Shown: "kcl/Consumer.java", manifest: "kcl/pom.xml", pin: `kinesis-adapter</artifactId>\s*<version>`},
	{Language: "shell", Name: "AWS CLI", Shown: "testdata/cli_waiters.sh"},
}

// Version returns the tested version, or "" if none is pinned. folder is the path of e2e/clients.
func (c Client) Version(folder string) (string, error) {
	if c.manifest == "" {
		return "", nil
	}
	text, err := os.ReadFile(filepath.Join(folder, c.manifest))
	if err != nil {
		return "", err
	}
	m := regexp.MustCompile(c.pin + `([0-9.]+)`).FindSubmatch(text)
	if m == nil {
		return "", fmt.Errorf("%s does not pin %s", c.manifest, c.Name)
	}
	return string(m[1]), nil
}
