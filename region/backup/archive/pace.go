package archive

import "context"

const (
	// paceBytes is the amount of data between two calls of Config.Pace.
	paceBytes = 128 << 10
	// recordCost is the work that any record takes, expressed in bytes.
	recordCost = 32
)

// pacer counts the records that an iterator handles, whether or not it returns them.
type pacer struct {
	pace    func(context.Context) error
	unpaced int
}

func (p *pacer) count(ctx context.Context, r Record) error {
	p.unpaced += recordCost + len(r.Key) + len(r.Item) + len(r.Old)
	if p.unpaced < paceBytes {
		return nil
	}
	p.unpaced = 0
	return p.pace(ctx)
}

// paced counts the records of a stream.
func (p *pacer) paced(ctx context.Context, next stream) stream {
	return func() (Record, error) {
		r, err := next()
		if err != nil {
			return r, err
		}
		return r, p.count(ctx, r)
	}
}
