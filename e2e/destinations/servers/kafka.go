package servers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

// kafkaProperties takes the addresses of the broker and the controller, and the data directory.
const kafkaProperties = `node.id=1
process.roles=broker,controller
listeners=BROKER://%[1]s,CONTROLLER://%[2]s
advertised.listeners=BROKER://%[1]s
listener.security.protocol.map=BROKER:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
inter.broker.listener.name=BROKER
controller.listener.names=CONTROLLER
controller.quorum.voters=1@%[2]s
sasl.enabled.mechanisms=PLAIN
sasl.mechanism.inter.broker.protocol=PLAIN
listener.name.broker.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
  username="` + KafkaUser + `" password="` + KafkaPassword + `" user_` + KafkaUser + `="` + KafkaPassword + `";
log.dirs=%[3]s
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=2
log.cleaner.dedupe.buffer.size=4194304
`

// The login of a KafkaServer, with SASL PLAIN.
const KafkaUser, KafkaPassword = "roundtable", "dummy-password"

// KafkaServer is one Apache Kafka process that is both broker and controller. Its topics survive Kill.
type KafkaServer struct{ *server }

// Kafka starts a broker for a test. Maven downloads it, unless its local repository has it.
func Kafka(t testing.TB, pom string) *KafkaServer {
	t.Helper()
	s, err := startKafka(t.Context(), pom)
	tie(t, s, err)
	return s
}

func startKafka(ctx context.Context, pom string) (*KafkaServer, error) {
	java, err := exec.LookPath("java")
	if _, noMaven := exec.LookPath("mvn"); err != nil || noMaven != nil {
		return nil, fmt.Errorf("java or mvn, which e2e/clients/setup.sh provides, is %w", ErrNotInstalled)
	}
	s, err := newServer("kafka")
	if err != nil {
		return nil, err
	}
	jars, properties := filepath.Join(s.dir, "jars"), filepath.Join(s.dir, "server.properties")
	jvm := []string{java, "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", filepath.Join(jars, "*")}
	s.command = append(jvm, "kafka.Kafka", properties)
	controller, err := s.ports.Address()
	if err == nil {
		err = os.WriteFile(properties, fmt.Appendf(nil, kafkaProperties, s.address, controller, filepath.Join(s.dir, "data")), 0o600)
	}
	if err == nil {
		err = runToEnd(ctx, "mvn", "--quiet", "--batch-mode", "--file", pom, "dependency:copy-dependencies", "-DoutputDirectory="+jars)
	}
	if err == nil {
		err = runToEnd(ctx, java, "-cp", filepath.Join(jars, "*"), "kafka.tools.StorageTool", "format", "--config", properties, "--cluster-id", "cm91bmR0YWJsZS1rYWZrYQ")
	}
	if err == nil {
		err = s.Start(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return &KafkaServer{s}, nil
}

func runToEnd(ctx context.Context, program string, args ...string) error {
	if out, err := exec.CommandContext(ctx, program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", program, err, out)
	}
	return nil
}

// ClientOptions lead a client to the broker.
func (s *KafkaServer) ClientOptions() []kgo.Opt {
	return []kgo.Opt{kgo.SeedBrokers(s.address), kgo.SASL(plain.Auth{User: KafkaUser, Pass: KafkaPassword}.AsMechanism())}
}

// CreateTopic creates a topic, unless it exists.
func (s *KafkaServer) CreateTopic(ctx context.Context, name string, partitions int32) error {
	client, err := kgo.NewClient(s.ClientOptions()...)
	if err != nil {
		return err
	}
	defer client.Close()
	request, topic := kmsg.NewPtrCreateTopicsRequest(), kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, partitions, 1
	request.Topics = append(request.Topics, topic)
	response, err := request.RequestWith(ctx, client)
	if err != nil || response.Topics[0].ErrorCode == kerr.TopicAlreadyExists.Code {
		return err
	}
	return kerr.ErrorForCode(response.Topics[0].ErrorCode)
}
