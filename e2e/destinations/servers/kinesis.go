package servers

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// kinesalite's own command line can only listen on all interfaces.
const kinesaliteScript = `require(process.argv[1])({createStreamMs: 0, deleteStreamMs: 0, updateStreamMs: 0, shardLimit: 100})
  .listen(Number(process.argv[2]), "127.0.0.1")`

// KinesisServer is kinesalite. Its streams are in memory, so Kill loses them.
type KinesisServer struct {
	*server
	Endpoint string
	Client   *kinesis.Client
}

// Kinesis starts kinesalite for a test.
func Kinesis(t testing.TB) *KinesisServer {
	t.Helper()
	s, err := StartKinesis(t.Context())
	tie(t, s, err)
	return s
}

// StartKinesis starts kinesalite.
func StartKinesis(ctx context.Context) (*KinesisServer, error) {
	module, err := installed("kinesalite/node_modules/kinesalite")
	if err != nil {
		return nil, err
	}
	node, err := exec.LookPath("node")
	if err != nil {
		return nil, fmt.Errorf("node is %w", ErrNotInstalled)
	}
	base, err := newServer("kinesalite")
	if err != nil {
		return nil, err
	}
	s := &KinesisServer{server: base, Endpoint: "http://" + base.address}
	s.command = []string{node, "--eval", kinesaliteScript, module, s.port()}
	s.Client = kinesis.New(kinesis.Options{
		Region: "us-east-1", BaseEndpoint: &s.Endpoint, Credentials: credentials.NewStaticCredentialsProvider("test", "test", ""),
	})
	if err := s.Start(ctx); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// CreateStream creates a stream and waits until it is ACTIVE.
func (s *KinesisServer) CreateStream(ctx context.Context, name string, shards int32) error {
	if _, err := s.Client.CreateStream(ctx, &kinesis.CreateStreamInput{StreamName: &name, ShardCount: &shards}); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return local.Until(ctx, "stream "+name+" to be ACTIVE", func(ctx context.Context) (bool, error) {
		out, err := s.Client.DescribeStreamSummary(ctx, &kinesis.DescribeStreamSummaryInput{StreamName: &name})
		return err == nil && out.StreamDescriptionSummary.StreamStatus == types.StreamStatusActive, err
	})
}

// Records returns all records of a stream, shard by shard.
func (s *KinesisServer) Records(ctx context.Context, stream string) ([]types.Record, error) {
	shards, err := s.Client.ListShards(ctx, &kinesis.ListShardsInput{StreamName: &stream})
	if err != nil {
		return nil, err
	}
	var all []types.Record
	for _, shard := range shards.Shards {
		first, err := s.Client.GetShardIterator(ctx, &kinesis.GetShardIteratorInput{
			StreamName: &stream, ShardId: shard.ShardId, ShardIteratorType: types.ShardIteratorTypeTrimHorizon,
		})
		if err != nil {
			return nil, err
		}
		for iterator := first.ShardIterator; iterator != nil; {
			page, err := s.Client.GetRecords(ctx, &kinesis.GetRecordsInput{ShardIterator: iterator, Limit: aws.Int32(10000)})
			if err != nil {
				return nil, err
			}
			if len(page.Records) == 0 {
				break
			}
			all, iterator = append(all, page.Records...), page.NextShardIterator
		}
	}
	return all, nil
}
