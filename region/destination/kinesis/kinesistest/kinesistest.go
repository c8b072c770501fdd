// Package kinesistest is a Kinesis service in memory, for tests.
package kinesistest

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"
	"github.com/aws/smithy-go"
)

// ARNPrefix is followed by the name in the ARN of a stream.
const ARNPrefix = "arn:aws:kinesis:us-east-1:000000000000:stream/"

// Fault is how the service misbehaves.
type Fault int

// The faults of a Service.
const (
	Healthy Fault = iota
	// Hanging answers no request.
	Hanging
	// Throttling rejects every third record.
	Throttling
)

// Service implements kinesis.Client. Every stream exists unless its name starts with "missing".
// It enforces the limits of PutRecords, and stores the records of a request in reverse, since
// Kinesis promises no order. The zero value is ready, and safe for concurrent use.
type Service struct {
	mu      sync.Mutex
	fault   Fault
	seen    int
	streams map[string][]types.PutRecordsRequestEntry
}

// SetFault changes how later requests are treated.
func (s *Service) SetFault(f Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fault = f
}

// Records returns what a stream has accepted, in order.
func (s *Service) Records(stream string) []types.PutRecordsRequestEntry {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.streams[stream])
}

func (s *Service) admit(ctx context.Context, stream *string) error {
	s.mu.Lock()
	fault := s.fault
	s.mu.Unlock()
	if fault == Hanging {
		<-ctx.Done()
	}
	if strings.HasPrefix(*stream, "missing") {
		return &types.ResourceNotFoundException{}
	}
	return ctx.Err()
}

// DescribeStreamSummary returns a stream's ARN and status.
func (s *Service) DescribeStreamSummary(ctx context.Context, in *sdk.DescribeStreamSummaryInput, _ ...func(*sdk.Options)) (*sdk.DescribeStreamSummaryOutput, error) {
	if err := s.admit(ctx, in.StreamName); err != nil {
		return nil, err
	}
	summary := types.StreamDescriptionSummary{StreamARN: aws.String(ARNPrefix + *in.StreamName), StreamStatus: types.StreamStatusActive}
	return &sdk.DescribeStreamSummaryOutput{StreamDescriptionSummary: &summary}, nil
}

// PutRecords appends records to a stream.
func (s *Service) PutRecords(ctx context.Context, in *sdk.PutRecordsInput, _ ...func(*sdk.Options)) (*sdk.PutRecordsOutput, error) {
	if err := s.admit(ctx, in.StreamName); err != nil {
		return nil, err
	}
	total, largest := 0, 0
	for _, r := range in.Records {
		size := len(r.Data) + len(*r.PartitionKey)
		total, largest = total+size, max(largest, size)
	}
	if len(in.Records) == 0 || len(in.Records) > 500 || total > 5<<20 || largest > 1<<20 {
		return nil, &smithy.GenericAPIError{Code: "ValidationException"}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.streams == nil {
		s.streams = map[string][]types.PutRecordsRequestEntry{}
	}
	out := &sdk.PutRecordsOutput{Records: make([]types.PutRecordsResultEntry, len(in.Records))}
	for i, r := range slices.Backward(in.Records) {
		if s.seen++; s.fault == Throttling && s.seen%3 == 0 {
			out.Records[i].ErrorCode = aws.String("ProvisionedThroughputExceededException")
		} else {
			s.streams[*in.StreamName] = append(s.streams[*in.StreamName], r)
		}
	}
	return out, nil
}
