package kinesis

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/destination"
	"github.com/roundtabledb/roundtable/region/service"
)

const (
	consumerKind = "kinesis"
	// maxDestinations bounds a table's list. The oldest disabled or failed ones are dropped.
	maxDestinations = 10
	// batchBytes bounds a batch of journal records, and memoryBytes all batches of a node.
	batchBytes, memoryBytes = 512 << 10, 8 << 20
)

// The values of a destination's precision.
const (
	Millisecond = "MILLISECOND"
	Microsecond = "MICROSECOND"
)

// Errors of a Service. A missing table is an error of kind storage.ResourceNotFound.
var (
	ErrNotConfigured    = errors.New("the node was started without --kinesis-endpoint")
	ErrStreamNotAllowed = errors.New("the stream is not listed in --kinesis-streams")
	ErrTableNotActive   = errors.New("the table is being created or deleted")
	ErrAlreadyEnabled   = errors.New("the table already has a Kinesis destination")
	ErrNotActive        = errors.New("the Kinesis destination is not active")
	ErrSamePrecision    = errors.New("the precision is unchanged")
)

// Service manages and delivers the Kinesis destinations of a region. It is safe for concurrent use.
type Service struct {
	*destination.Manager
	env    service.Env
	config Config
	client *lazyClient
	stats  stats
}

// New returns a Service, and lets env.Feed deliver to it.
func New(env service.Env, c Config) (*Service, error) {
	if err := c.Check(); err != nil {
		return nil, err
	}
	s := &Service{env: env, config: c, client: &lazyClient{config: c, region: env.Region}}
	s.Manager = destination.NewManager(env, s.kind())
	return s, nil
}

// Close releases the connections, after delivery has ended.
func (s *Service) Close() error {
	s.client.close()
	return nil
}

// Enable adds a destination in the state ENABLING. The stream is checked afterwards.
func (s *Service) Enable(ctx context.Context, table, arn, precision string) error {
	return s.changeTable(ctx, table, func(_ *catalog.State, t *catalog.Table) error {
		if err := cmp.Or(s.checkGrant(t, arn), s.config.permit(streamName(arn))); err != nil {
			return err
		}
		if t.Status == catalog.Creating || t.Status == catalog.Deleting {
			return ErrTableNotActive
		}
		if _, live := t.LiveKinesis(); live {
			return ErrAlreadyEnabled
		}
		t.Kinesis = slices.DeleteFunc(t.Kinesis, func(d catalog.KinesisDestination) bool { return d.StreamARN == arn })
		t.Kinesis = append(t.Kinesis[max(0, len(t.Kinesis)+1-maxDestinations):], catalog.KinesisDestination{
			ID: s.env.NewID(), StreamARN: arn, Status: catalog.KinesisEnabling, Precision: precision, Unordered: s.config.Unordered,
			EnabledMillis: s.nowMillis(), RequestedMillis: s.nowMillis(),
		})
		return nil
	})
}

// checkGrant returns an error unless a table's account may send to a stream.
func (s *Service) checkGrant(t *catalog.Table, arn string) error {
	return destination.CheckGrant(s.env.Accounts, t.Member(), identity.KinesisStream, streamName(arn))
}

// Disable moves an active destination to DISABLING. Its backlog is then delivered, if that is possible.
func (s *Service) Disable(ctx context.Context, table, arn string) error {
	return s.changeActive(ctx, table, arn, func(d *catalog.KinesisDestination) error {
		d.Status, d.RequestedMillis = catalog.KinesisDisabling, s.nowMillis()
		return nil
	})
}

// SetPrecision changes the precision of the records that an active destination has yet to send.
func (s *Service) SetPrecision(ctx context.Context, table, arn, precision string) error {
	return s.changeActive(ctx, table, arn, func(d *catalog.KinesisDestination) error {
		if d.Precision == precision {
			return ErrSamePrecision
		}
		d.Precision = precision
		return nil
	})
}

func (s *Service) changeActive(ctx context.Context, table, arn string, change func(*catalog.KinesisDestination) error) error {
	return s.changeTable(ctx, table, func(_ *catalog.State, t *catalog.Table) error {
		if d, _ := t.LiveKinesis(); d.Status != catalog.KinesisActive || d.StreamARN != arn {
			return ErrNotActive
		}
		return change(&t.Kinesis[len(t.Kinesis)-1])
	})
}

// changeTable passes change a copy of a table's record, with its own list of destinations.
func (s *Service) changeTable(ctx context.Context, name string, change func(*catalog.State, *catalog.Table) error) error {
	return s.ChangeTable(ctx, name, func(state *catalog.State, t *catalog.Table) error {
		t.Kinesis = slices.Clone(t.Kinesis)
		return change(state, t)
	})
}

func (s *Service) nowMillis() int64 { return s.env.Node().Now().UnixMilli() }
