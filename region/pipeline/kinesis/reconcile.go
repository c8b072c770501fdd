package kinesis

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	retryInterval = time.Second
	// stepTimeout bounds one attempt to change a destination's state.
	stepTimeout = time.Minute
	// takeOverAfter is when other nodes start to enable a destination, since the catalog's leader
	// may lack the configuration.
	takeOverAfter = 5 * time.Second
	// enableTimeout is how long a destination may be ENABLING, and drainTimeout how long one that
	// is DISABLING delivers its backlog.
	enableTimeout, drainTimeout = time.Minute, 30 * time.Second
	// verifyInterval is how often the partitions are checked for the consumer, which a forced
	// recovery can lose.
	verifyInterval = 10 * time.Minute
)

// noPermission is how DynamoDB describes a stream that is missing or forbidden.
const noPermission = "User does not have a permission to use kinesis stream"

// enableFailure ends enabling at once. API callers see its text.
type enableFailure string

func (f enableFailure) Error() string { return string(f) }

// task is the work on one live destination. Only its running step writes to it.
type task struct {
	// next is the earliest time of another attempt after a failure.
	next     time.Time
	verified time.Time
}

// Run carries out the state changes of destinations until ctx ends. Every step is idempotent and
// ends in a conditional change of the catalog, so several nodes may attempt it.
func (s *Service) Run(ctx context.Context) {
	var steps duty.Workers[string, struct{}]
	defer steps.Wait()
	for tasks := map[string]*task{}; ctx.Err() == nil; {
		changed, known := s.catalog().Changed(), tasks
		tasks = map[string]*task{}
		for _, t := range s.catalog().State().Tables {
			d, live := t.LiveKinesis()
			if !live || t.Status == catalog.Deleting {
				continue
			}
			k := known[d.ID]
			if k == nil {
				k = &task{verified: time.Now()}
			}
			tasks[d.ID] = k
			if _, running := steps.Get(d.ID); !running && s.due(t, d, k) {
				steps.Start(ctx, d.ID, struct{}{}, func(ctx context.Context) { s.step(ctx, t, d, k) })
			}
		}
		var poll <-chan time.Time
		if len(tasks) > 0 {
			poll = time.After(retryInterval)
		}
		select {
		case <-changed:
		case <-poll:
		case <-ctx.Done():
		}
	}
}

// due reports whether this node should take a step now.
func (s *Service) due(t *catalog.Table, d catalog.KinesisDestination, k *task) bool {
	leads := s.env.LeadsCatalog()
	switch {
	case t.CuttingOver() || time.Now().Before(k.next):
		return false
	case d.Status == catalog.KinesisEnabling && s.config.permit(streamName(d.StreamARN)) == nil:
		return leads || s.age(d) > takeOverAfter
	case d.Status == catalog.KinesisEnabling:
		return leads && s.age(d) > 2*enableTimeout // no other node has enabled it
	case d.Status == catalog.KinesisActive:
		return leads && (d.Placement != placementOf(t) || time.Since(k.verified) > verifyInterval)
	}
	return leads
}

func (s *Service) age(d catalog.KinesisDestination) time.Duration {
	return time.Duration(s.nowMillis()-d.RequestedMillis) * time.Millisecond
}

func (s *Service) step(ctx context.Context, t *catalog.Table, d catalog.KinesisDestination, k *task) {
	attempt, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	var err error
	switch d.Status {
	case catalog.KinesisEnabling:
		if err = s.enable(attempt, t, d); err != nil && !errors.Is(err, errSuperseded) {
			err = s.failEnabling(ctx, t, d, err)
		}
	case catalog.KinesisDisabling:
		err = s.disable(attempt, t, d)
	default:
		err = s.verify(attempt, t, d)
	}
	if err == nil || errors.Is(err, errSuperseded) || ctx.Err() != nil {
		if k.next = (time.Time{}); err == nil {
			k.verified = time.Now()
		}
		return
	}
	if k.next.IsZero() {
		s.env.Logger.Warn("failed to update a Kinesis destination, will retry", "table", t.Name, "status", d.Status, "error", err)
	}
	k.next = time.Now().Add(retryInterval)
}

func (s *Service) enable(ctx context.Context, t *catalog.Table, d catalog.KinesisDestination) error {
	if err := s.checkStream(ctx, d.StreamARN); err != nil {
		return err
	}
	_, err := s.env.Feed.Register(ctx, t, registration(d, 0))
	if kind := storage.KindOf(err); kind == storage.Full || kind == storage.Validation {
		return enableFailure(err.Error())
	} else if err != nil {
		return err
	}
	return s.confirmPlacement(ctx, t, d)
}

// checkStream makes sure that the name in an ARN leads to the stream of that ARN, because the ARN
// is what the caller was authorized for.
func (s *Service) checkStream(ctx context.Context, arn string) error {
	name := streamName(arn)
	if err := s.config.permit(name); err != nil {
		return enableFailure("No node may use the stream: " + err.Error())
	}
	if name == "" {
		return enableFailure("The ARN is not that of a Kinesis data stream")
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
		return fmt.Errorf("%w: %w", enableFailure(noPermission), err)
	case err != nil:
		return err
	case out.StreamDescriptionSummary == nil || aws.ToString(out.StreamDescriptionSummary.StreamARN) != arn:
		return enableFailure("The stream of this name at the configured Kinesis endpoint has another ARN")
	}
	if status := out.StreamDescriptionSummary.StreamStatus; status != types.StreamStatusActive && status != types.StreamStatusUpdating {
		return fmt.Errorf("the stream is %s", status)
	}
	return nil
}

// failEnabling returns cause if it is worth another attempt. Callers are not shown its text, which
// may name the operator's hosts. A consumer that was registered is collected as unwanted.
func (s *Service) failEnabling(ctx context.Context, t *catalog.Table, d catalog.KinesisDestination, cause error) error {
	failure, final := errors.AsType[enableFailure](cause)
	switch {
	case final:
	case s.age(d) < enableTimeout:
		return cause
	case errors.Is(cause, errNoCredentials):
		failure = "The nodes have no AWS credentials for Kinesis"
	default:
		failure = "The stream or the table did not become available in time; see the nodes' logs"
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	err := s.advance(ctx, t, d.ID, func(_ *catalog.Table, now *catalog.KinesisDestination) error {
		if now.Status != catalog.KinesisEnabling {
			return errSuperseded
		}
		now.Status, now.Failure = catalog.KinesisEnableFailed, string(failure)
		return nil
	})
	if err == nil {
		s.env.Logger.Warn("failed to enable a Kinesis destination", "table", t.Name, "stream", d.StreamARN, "error", cause)
	}
	return err
}

func (s *Service) disable(ctx context.Context, t *catalog.Table, d catalog.KinesisDestination) error {
	// A new leader gives the backlog a short chance, too.
	if err := s.drain(ctx, s.env.Feed.Client, t, d, max(drainTimeout-s.age(d), handOverDrain), gapDisabled); err != nil {
		return err
	}
	err := s.advance(ctx, t, d.ID, func(_ *catalog.Table, now *catalog.KinesisDestination) error {
		now.Status, now.Placement, now.NextPlacement = catalog.KinesisDisabled, "", ""
		return nil
	})
	if err == nil {
		// After a failure the consumer is collected as unwanted. It sends nothing more either way.
		_ = s.env.Feed.Remove(ctx, t, consumerName(d))
	}
	return err
}

// drain waits up to patience for the changes made so far to be delivered, and else records a gap.
func (s *Service) drain(ctx context.Context, journal *feed.Client, t *catalog.Table, d catalog.KinesisDestination, patience time.Duration, reason string) error {
	barrier, err := journal.Barrier(ctx, t)
	if err != nil {
		return err
	}
	flushCtx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if _, err := journal.Flush(flushCtx, t, consumerName(d), barrier); err == nil {
		return nil
	}
	all, err := journal.Status(ctx, t, consumerName(d))
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(p feed.Status) bool {
		return p.Registered && (p.ResolvedMillis >= barrier || p.BacklogBytes == 0 && p.Gap == nil)
	})
	if len(all) == 0 {
		return nil
	}
	gap := catalog.KinesisGap{FromMillis: barrier, UntilMillis: barrier, Reason: reason}
	for _, p := range all {
		gap.FromMillis = min(gap.FromMillis, max(p.ResolvedMillis, d.EnabledMillis))
	}
	return s.recordGap(ctx, t, d, gap)
}

func registration(d catalog.KinesisDestination, afterMillis int64) feed.Registration {
	return feed.Registration{Name: consumerName(d), OldImages: true, AfterMillis: afterMillis}
}
