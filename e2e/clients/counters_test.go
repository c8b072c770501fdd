package clients

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// A counter is a program that increments the item named after its language and reads it back, with its SDK's default
// settings. For each request it prints "add" or "get", the milliseconds taken, and the value or the error.
type counter struct {
	*local.Process
	// read is how much of the output has been tallied, and value the last one in it.
	read, value int
}

// countArgument makes the test binary the counter for Go.
const countArgument = "count-with-go"

func countWithGo(ctx context.Context) error {
	settings, err := config.LoadDefaultConfig(ctx, config.WithBaseEndpoint(os.Getenv("AWS_ENDPOINT_URL")))
	if err != nil {
		return err
	}
	c, table := dynamodb.NewFromConfig(settings), aws.String("counters")
	key := map[string]types.AttributeValue{"pk": &types.AttributeValueMemberS{Value: "go"}}
	report := func(operation string, began time.Time, err error, item func() map[string]types.AttributeValue) {
		var result any = err
		if err == nil {
			result = item()["n"].(*types.AttributeValueMemberN).Value
		}
		fmt.Println(operation, time.Since(began).Milliseconds(), result)
		time.Sleep(50 * time.Millisecond)
	}
	for {
		began := time.Now()
		added, err := c.UpdateItem(ctx, &dynamodb.UpdateItemInput{
			TableName: table, Key: key, UpdateExpression: aws.String("ADD n :one"), ReturnValues: types.ReturnValueAllNew,
			ExpressionAttributeValues: map[string]types.AttributeValue{":one": number(1)},
		})
		report("add", began, err, func() map[string]types.AttributeValue { return added.Attributes })
		began = time.Now()
		got, err := c.GetItem(ctx, &dynamodb.GetItemInput{TableName: table, Key: key, ConsistentRead: aws.Bool(true)})
		report("get", began, err, func() map[string]types.AttributeValue { return got.Item })
	}
}

// tally is what a counter has seen in a period. repeated and missing count increments.
type tally struct {
	succeeded, failed, repeated, missing int
	longest                              time.Duration
	lastError                            string
}

// addNewLines adds the requests since the last call to a tally.
func (c *counter) addNewLines(to *tally) {
	out := c.Output()
	end := strings.LastIndexByte(out, '\n') + 1
	for line := range strings.Lines(out[c.read:end]) {
		operation, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		millis, result, _ := strings.Cut(rest, " ")
		took, _ := time.ParseDuration(millis + "ms")
		to.longest = max(to.longest, took)
		value, err := strconv.Atoi(result)
		if err != nil {
			to.failed, to.lastError = to.failed+1, strings.TrimSpace(line)
			continue
		}
		if operation == "add" {
			c.value++
		}
		to.succeeded, to.repeated, to.missing = to.succeeded+1, to.repeated+max(value-c.value, 0), to.missing+max(c.value-value, 0)
		c.value = value
	}
	c.read = end
}

// startCounters starts the four counters as the user app of eu. They resolve names with their own hosts file.
func (s *site) startCounters(endpoint, hosts string) {
	t := s.t
	jars, modules := filepath.Join(libraries(t, "java", "javac"), "*"), filepath.Join(libraries(t, "javascript", "node"), "node_modules")
	needs(t, "boto3", "python3", "-c", "import boto3")
	needs(t, "unshare", "unshare", "-rm", "true")
	ca, trusted, hostsFile := s.path("clients/ca.pem"), s.path("trusted.p12"), s.path("hosts")
	must(t, os.WriteFile(hostsFile, []byte(hosts), 0o600))
	program(t, nil, "javac", "-proc:none", "-cp", jars, "-d", s.dir, "java/Counter.java")
	program(t, nil, "keytool", "-importcert", "-noprompt", "-file", ca, "-keystore", trusted, "-storepass", "public")
	for name, command := range map[string][]string{
		"go":         {os.Args[0], countArgument},
		"python":     {"python3", "python/counter.py"},
		"javascript": {"env", "NODE_PATH=" + modules, "NODE_EXTRA_CA_CERTS=" + ca, "NODE_NO_WARNINGS=1", "node", "javascript/counter.js"},
		"java": {
			"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Djavax.net.ssl.trustStore=" + trusted, "-Djavax.net.ssl.trustStorePassword=public",
			"-cp", jars + ":" + s.dir, "Counter",
		},
	} {
		isolated := []string{"unshare", "-rm", "sh", "-c", `mount --bind "$0" /etc/hosts && exec "$@"`, hostsFile, "env", "AWS_ENDPOINT_URL=" + endpoint}
		s.counters[name] = &counter{Process: s.start(name, s.as("eu-app", append(isolated, command...)...)...)}
	}
	s.during("the start", func() {})
}

// during returns what each counter sees during an event, and until it has had 20 more successes.
func (s *site) during(name string, event func()) map[string]*tally {
	s.t.Helper()
	event()
	all, before := map[string]*tally{}, map[string]int{}
	for language, c := range s.counters {
		all[language] = &tally{}
		c.addNewLines(all[language])
		before[language] = all[language].succeeded
	}
	for language, c := range s.counters {
		err := local.Until(within(s.t, 2*time.Minute), language+" to count", func(context.Context) (bool, error) {
			c.addNewLines(all[language])
			return all[language].succeeded >= before[language]+20, nil
		})
		got := all[language]
		s.t.Logf("%s: %s: %d succeeded, %d failed, %d repeated, %d missing, longest %v %s",
			name, language, got.succeeded, got.failed, got.repeated, got.missing, got.longest, got.lastError)
		must(s.t, err)
	}
	return all
}
