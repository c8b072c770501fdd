package kafka

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/destination"
)

const (
	dialTimeout = 10 * time.Second
	// bootstrapSpread is the time within which all bootstrap addresses have been dialed.
	bootstrapSpread = 5 * time.Second
	// openTimeout bounds the start of a session, and sendTimeout one transaction.
	openTimeout, sendTimeout = 20 * time.Second, 30 * time.Second
	// transactionTimeout is how long the transaction of a dead node can hold up consumers.
	transactionTimeout = time.Minute
	// maxBufferedBytes bounds the encoded records of a session, and therefore also one record.
	maxBufferedBytes = 8 << 20
	// recordOverhead exceeds what a batch of one record adds to the key and the value.
	recordOverhead = 256
	// minBatchBytes is the lowest limit that the client accepts.
	minBatchBytes = 512
	limitSetting  = "max.message.bytes"
)

// The failures that are problems of their own.
var (
	errTopicMissing = errors.New("the topic does not exist")
	errRefused      = errors.New("the broker refused the login or a permission")
)

// session is one epoch of a transactional producer. Opening it fences all earlier sessions with its
// transactional ID: the brokers abort their transactions, and refuse their records. After any error it
// must be closed, because the client would otherwise recover by itself.
type session struct {
	client *kgo.Client
	cancel context.CancelFunc
	topic  string
	// token identifies the session in the state of a sink. It is never 0.
	token uint64
	// limit is the size of the largest batch that the topic accepts.
	limit      atomic.Int32
	loginBegan atomic.Bool
	retries    retryLog
}

// openSession never creates the topic. Like those of the methods, its errors are safe to show.
func openSession(ctx context.Context, b *brokers, topic, transactionalID string) (*session, error) {
	s := &session{topic: topic, token: rand.Uint64() | 1}
	options, err := b.options(func() { s.loginBegan.Store(true) })
	if err != nil {
		return nil, err
	}
	lifetime, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	s.limit.Store(minBatchBytes)
	s.client, err = kgo.NewClient(append(options,
		kgo.WithContext(lifetime), kgo.ClientID("roundtable"), kgo.DisableClientMetrics(), kgo.WithLogger(&s.retries),
		kgo.RequestRetries(2), kgo.MetadataMinAge(time.Second),
		kgo.TransactionalID(transactionalID), kgo.TransactionTimeout(transactionTimeout), kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)), // as in the Java client
		kgo.MaxBufferedBytes(maxBufferedBytes), kgo.ProducerBatchMaxBytesFn(func(string) int32 { return s.limit.Load() }),
	)...)
	if err != nil {
		cancel()
		return nil, errors.New("the client does not accept the settings of the cluster")
	}
	if err := s.bounded(ctx, openTimeout, func(ctx context.Context) error { return s.start(ctx, b.seeds) }); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (s *session) close() {
	s.cancel()
	s.client.Close()
}

// bounded also ends the client when the time is up, since not all of its calls obey a context.
func (s *session) bounded(ctx context.Context, timeout time.Duration, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer context.AfterFunc(ctx, s.cancel)()
	s.retries.reset()
	err := f(ctx)
	if err == nil || ctx.Err() == nil {
		return err
	}
	if response := s.retries.last.Load(); response != nil {
		return fmt.Errorf("the brokers did not complete a request within %v: the last error was %s", timeout, *response)
	}
	return fmt.Errorf("the brokers did not complete a request within %v", timeout)
}

// metadata asks a broker about the topic.
func (s *session) metadata(ctx context.Context, broker kmsg.Requestor) (*kmsg.MetadataResponse, error) {
	request, topic := kmsg.NewPtrMetadataRequest(), kmsg.NewMetadataRequestTopic()
	topic.Topic = &s.topic
	request.Topics, request.AllowAutoTopicCreation = append(request.Topics, topic), false
	response, err := request.RequestWith(ctx, broker)
	if errors.Is(err, io.EOF) && s.loginBegan.Load() { // some brokers give no reason
		return nil, fmt.Errorf("%w: it closed the connection during the login", errRefused)
	}
	return response, explain(err)
}

// bootstrap leaves the client with the first address that responds. By itself, the client would try only a few, one
// after the other. Here each is tried once the previous one has failed or is slow.
func (s *session) bootstrap(ctx context.Context, addresses []string) error {
	if len(addresses) == 1 {
		return nil
	}
	type response struct {
		address string
		err     error
	}
	var attempts sync.WaitGroup
	defer attempts.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	seeds, answers := s.client.SeedBrokers(), make(chan response, len(addresses))
	var failure error
	for started, failed := 0, 0; failed < len(addresses); {
		var slow <-chan time.Time
		if i := started; i < len(addresses) {
			attempts.Go(func() {
				_, err := s.metadata(ctx, seeds[i])
				answers <- response{addresses[i], err}
			})
			started, slow = i+1, time.After(bootstrapSpread/time.Duration(max(len(addresses), 10)))
		}
		select {
		case <-slow:
		case a := <-answers:
			if a.err == nil {
				return explain(s.client.UpdateSeedBrokers(a.address))
			}
			if failed++; failure == nil || errors.Is(a.err, errRefused) {
				failure = a.err
			}
		}
	}
	return fmt.Errorf("all %d bootstrap addresses failed: %w", len(addresses), failure)
}

func (s *session) start(ctx context.Context, addresses []string) error {
	if err := s.bootstrap(ctx, addresses); err != nil {
		return err
	}
	response, err := s.metadata(ctx, s.client)
	if err == nil && len(response.Topics) == 1 {
		err = explain(kerr.ErrorForCode(response.Topics[0].ErrorCode))
	}
	if err != nil {
		return err
	}
	limit, err := s.readLimit(ctx)
	if err != nil {
		return err
	}
	s.limit.Store(limit)
	// A cluster's first transactional producer waits until the brokers have created their coordinator.
	for pause := (loop.Backoff{Min: 100 * time.Millisecond, Max: time.Second}); ; {
		id, _, err := s.client.ProducerID(ctx)
		if err == nil && id < 0 {
			return errors.New("the brokers do not support transactions")
		}
		if !kerr.IsRetriable(err) {
			return explain(err)
		}
		if deadline, _ := ctx.Deadline(); time.Until(deadline) < openTimeout/4 || !pause.Sleep(ctx) {
			return fmt.Errorf("the transaction coordinator is not available: %w", explain(err))
		}
	}
}

func (s *session) readLimit(ctx context.Context) (int32, error) {
	request, resource := kmsg.NewPtrDescribeConfigsRequest(), kmsg.NewDescribeConfigsRequestResource()
	resource.ResourceType, resource.ResourceName, resource.ConfigNames = kmsg.ConfigResourceTypeTopic, s.topic, []string{limitSetting}
	request.Resources = append(request.Resources, resource)
	response, err := request.RequestWith(ctx, s.client)
	if err != nil {
		return 0, explain(err)
	}
	for _, r := range response.Resources {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			return 0, fmt.Errorf("read the topic's %s: %w", limitSetting, explain(err))
		}
		for _, c := range r.Configs {
			if c.Name != limitSetting || c.Value == nil {
				continue
			}
			if limit, err := strconv.ParseInt(*c.Value, 10, 64); err == nil {
				return int32(min(max(limit, minBatchBytes), maxBufferedBytes)), nil
			}
		}
	}
	return 0, fmt.Errorf("the brokers do not report the topic's %s", limitSetting)
}

// sizeOf returns the limit with which a topic accepts a record, however badly it compresses.
func sizeOf(r *kgo.Record) int { return len(r.Key) + len(r.Value) + recordOverhead }

func (s *session) fits(size int) bool { return size <= int(s.limit.Load()) }

// confirmLimit fails if the operator has changed the topic's limit during the session.
func (s *session) confirmLimit(ctx context.Context) error {
	return s.bounded(ctx, openTimeout, func(ctx context.Context) error {
		limit, err := s.readLimit(ctx)
		if err == nil && limit != s.limit.Load() {
			return fmt.Errorf("the topic's %s has changed", limitSetting)
		}
		return err
	})
}

// send commits records in one transaction, and returns their number.
func (s *session) send(ctx context.Context, records iter.Seq2[*kgo.Record, error]) (count int, _ error) {
	err := s.bounded(ctx, sendTimeout, func(ctx context.Context) error {
		if err := s.client.BeginTransaction(); err != nil {
			return explain(err)
		}
		var failure atomic.Pointer[error]
		var accepted atomic.Int64
		done := func(_ *kgo.Record, err error) {
			if err == nil {
				accepted.Add(1)
				return
			}
			first := err
			failure.CompareAndSwap(nil, &first)
		}
		for r, err := range records {
			if err != nil {
				return err
			}
			if failure.Load() != nil {
				break
			}
			s.client.Produce(ctx, r, done)
			count++
		}
		err := s.client.Flush(ctx)
		if first := failure.Load(); first != nil {
			err = *first
		} else if err == nil && accepted.Load() != int64(count) {
			// Flush does not wait for the failure of a record that was never buffered.
			return errors.New("the client did not send all records")
		}
		if err == nil {
			err = s.client.EndTransaction(ctx, kgo.TryCommit)
		}
		return explain(err)
	})
	return count, err
}

// explain replaces an error of the client, which may quote a host, a user or a server's message.
func explain(err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, errPlaintextLogin) {
		return errPlaintextLogin
	}
	if e, ok := errors.AsType[*kerr.Error](err); ok {
		switch e {
		case kerr.UnknownTopicOrPartition, kerr.UnknownTopicID:
			return errTopicMissing
		case kerr.SaslAuthenticationFailed, kerr.UnsupportedSaslMechanism, kerr.IllegalSaslState,
			kerr.TopicAuthorizationFailed, kerr.TransactionalIDAuthorizationFailed, kerr.ClusterAuthorizationFailed:
			return fmt.Errorf("%w: %s", errRefused, e.Message)
		}
		return fmt.Errorf("the broker answered %s", e.Message)
	}
	if e, ok := errors.AsType[*net.OpError](err); ok && e.Op == "remote error" { // a TLS alert, whose texts are Go's
		return fmt.Errorf("%w: %v", errRefused, e.Err)
	}
	if _, ok := errors.AsType[*kgo.ErrFirstReadEOF](err); ok || errors.Is(err, io.EOF) {
		return errors.New("the broker closed the connection, as it does if it expects TLS or a login")
	}
	return destination.RedactNetwork(err)
}
