package kinesis

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/region/destination"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// noPermission is how DynamoDB describes a stream that is missing or forbidden.
const noPermission = "User does not have a permission to use kinesis stream"

// kind lists only the last destination of a table, since no other can be live.
func (s *Service) kind() destination.Kind {
	arn := func(t *catalog.Table, _ string) string {
		d, _ := t.LiveKinesis()
		return d.StreamARN
	}
	return destination.Kind{
		Consumer: consumerKind, Title: "Kinesis", List: listLive, Put: putLast, Target: arn, GivesUp: true,
		NewSink:    func(shared *destination.Sink) feed.Sink { return &sink{Sink: shared, service: s} },
		BatchBytes: batchBytes, MemoryBytes: memoryBytes,
		Describe: func(d destination.Status, row *status.Destination) bool {
			row.Name = streamName(arn(d.Table, d.ID))
			return d.Status != catalog.KinesisEnabling
		},
		Waiver:  func(*catalog.Table, string) string { return "disable it" },
		Permits: func(t *catalog.Table, id string) bool { return s.config.permit(streamName(arn(t, id))) == nil },
		Check:   func(ctx context.Context, t *catalog.Table, id string) error { return s.checkStream(ctx, arn(t, id)) },
		Explain: func(cause error) string {
			if errors.Is(cause, errNoCredentials) {
				return "The nodes have no AWS credentials for Kinesis"
			}
			return "The stream or the table did not become available in time; see the nodes' logs"
		},
	}
}

func listLive(t *catalog.Table) []catalog.Delivery {
	d, live := t.LiveKinesis()
	if !live {
		return nil
	}
	return []catalog.Delivery{{
		ID: d.ID, Status: d.Status, EnabledMillis: d.EnabledMillis, RequestedMillis: d.RequestedMillis,
		Failure: d.Failure, Gap: d.Gap, Placement: d.Placement, NextPlacement: d.NextPlacement,
	}}
}

func putLast(t *catalog.Table, d catalog.Delivery) {
	t.Kinesis = slices.Clone(t.Kinesis)
	last := &t.Kinesis[len(t.Kinesis)-1]
	last.Status, last.Failure, last.Gap, last.Placement, last.NextPlacement = d.Status, d.Failure, d.Gap, d.Placement, d.NextPlacement
}

// checkStream makes sure that the name in an ARN leads to the stream of that ARN, because the ARN
// is what the caller was authorized for.
func (s *Service) checkStream(ctx context.Context, arn string) error {
	name := streamName(arn)
	if err := s.config.permit(name); err != nil {
		return destination.Failure("No node may use the stream: " + err.Error())
	}
	if name == "" {
		return destination.Failure("The ARN is not that of a Kinesis data stream")
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	client, err := s.client.get(ctx)
	if err != nil {
		return err
	}
	out, err := client.DescribeStreamSummary(ctx, &sdk.DescribeStreamSummaryInput{StreamName: &name})
	switch code := errorCode(err); {
	case code == "ResourceNotFoundException", code == "AccessDeniedException", code == "UnrecognizedClientException", httpStatus(err) == http.StatusForbidden:
		return fmt.Errorf("%w: %w", destination.Failure(noPermission), err)
	case err != nil:
		return err
	case out.StreamDescriptionSummary == nil || aws.ToString(out.StreamDescriptionSummary.StreamARN) != arn:
		return destination.Failure("The stream of this name at the configured Kinesis endpoint has another ARN")
	}
	if status := out.StreamDescriptionSummary.StreamStatus; status != types.StreamStatusActive && status != types.StreamStatusUpdating {
		return fmt.Errorf("the stream is %s", status)
	}
	return nil
}
