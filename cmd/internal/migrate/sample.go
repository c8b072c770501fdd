package migrate

import (
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// The limits of a writeSample's lists.
const (
	recentKeys = 20
	outageKeys = 80
	spreadKeys = 200
	// sampleBytes is about how much a cutover reads from each table, while writes are paused.
	sampleBytes = 4 << 20
)

// writeSample holds the keys, as JSON, of some writes that the target has acknowledged. A rollback of the
// target loses consecutive writes, so a few keys can reveal it.
type writeSample struct {
	Recent []string `json:"recent,omitempty"`
	// BeforeOutages were the recent ones when a request to the target failed or the copy restarted.
	BeforeOutages []string `json:"beforeOutages,omitempty"`
	// Spread has one of every 1<<Halvings writes, because an outage may go unnoticed.
	Spread   []string `json:"spread,omitempty"`
	Halvings uint     `json:"halvings,omitempty"`
	Writes   uint64   `json:"writes,omitempty"`
	Bytes    uint64   `json:"bytes,omitempty"`

	started bool
	outages int64
}

func lastKeys(keys []string, n int) []string { return keys[max(0, len(keys)-n):] }

// sample records writes to target. written holds items or their keys, and includes the skipped ones.
func (c *checkpoint) sample(target *Client, attributes []schema.KeyAttribute, written []item.Encoded, skipped []*rejection) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &c.Sample
	if outages := target.outages.Load(); !s.started || outages != s.outages {
		s.BeforeOutages = lastKeys(append(s.BeforeOutages, s.Recent...), outageKeys)
		s.Recent, s.started, s.outages = nil, true, outages
	}
	for i, it := range written {
		spread := s.Writes&(1<<s.Halvings-1) == 0
		s.Bytes += uint64(len(it))
		if s.Writes++; !spread && i < len(written)-recentKeys {
			continue
		}
		key, err := keyOf(it, attributes)
		if err != nil {
			return err
		}
		text := string(awsjson.AppendItem(nil, key))
		if s.Recent = lastKeys(append(s.Recent, text), recentKeys); spread {
			s.addSpread(text)
		}
	}
	for _, r := range skipped { // these are known to differ
		for _, list := range []*[]string{&s.Recent, &s.BeforeOutages, &s.Spread} {
			*list = slices.DeleteFunc(*list, func(key string) bool { return key == string(r.Key) })
		}
	}
	return nil
}

func (s *writeSample) addSpread(key string) {
	if s.Spread = append(s.Spread, key); len(s.Spread) < spreadKeys {
		return
	}
	for i := range spreadKeys / 2 {
		s.Spread[i] = s.Spread[2*i]
	}
	s.Spread, s.Halvings = s.Spread[:spreadKeys/2], s.Halvings+1
}

// keys returns the sample, thinned evenly if items of the average size would exceed sampleBytes.
func (s *writeSample) keys() (keys []string) {
	all := slices.Concat(s.Recent, s.BeforeOutages, s.Spread)
	for some := range slices.Chunk(all, 1+len(all)*int(s.Bytes/max(s.Writes, 1))/sampleBytes) {
		keys = append(keys, some[len(some)-1])
	}
	return keys
}

func (f *follower) sampledKeys() (keys []item.Encoded, _ error) {
	var texts []string
	f.locked(func() { texts = f.state.Sample.keys() })
	slices.Sort(texts)
	for _, text := range slices.Compact(texts) {
		key, err := awsjson.NewReader([]byte(text)).Item()
		if key == nil || err != nil {
			return nil, fmt.Errorf("%s has the invalid key %s", f.state.path, text)
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// probeSample reads one sampled item from both tables, to learn whether checkSample may.
func (f *follower) probeSample(ctx context.Context) error {
	keys, err := f.sampledKeys()
	if err != nil || len(keys) == 0 {
		return err
	}
	if _, err := f.Source.getAll(ctx, f.Table, f.keys, keys[:1]); err != nil {
		return err
	}
	_, err = f.Target.getAll(ctx, f.TargetTable, f.keys, keys[:1])
	return err
}

// checkSample compares the sampled items of both tables, once the stream is applied to its end. A late
// write to the source also causes a difference, so an error must only delay the cutover.
func (f *follower) checkSample(ctx context.Context, sourceTTL string) (sampled int, _ error) {
	keys, err := f.sampledKeys()
	if err != nil {
		return 0, err
	}
	var targetTTLs []string
	f.locked(func() { targetTTLs = slices.Clone(f.state.Settings.TargetTTLs) })
	group, ctx := errgroup.WithContext(ctx)
	for batch := range slices.Chunk(keys, getItems) {
		group.Go(func() error { return f.checkItems(ctx, batch, sourceTTL, targetTTLs) })
	}
	return len(keys), group.Wait()
}

func (f *follower) checkItems(ctx context.Context, keys []item.Encoded, sourceTTL string, targetTTLs []string) error {
	sources, err := f.Source.getAll(ctx, f.Table, f.keys, keys)
	if err != nil {
		return err
	}
	targets, err := f.Target.getAll(ctx, f.TargetTable, f.keys, keys)
	if err != nil {
		return err
	}
	for _, key := range keys {
		source, target := sources[string(key)], targets[string(key)]
		expiresInTarget := func(ttl string) bool { return f.Target.expires(source, ttl) }
		switch {
		case source.Equal(target):
		case source == nil && f.Source.expires(target, sourceTTL):
		case target == nil && slices.ContainsFunc(targetTTLs, expiresInTarget):
		default:
			return fmt.Errorf("the copied item with the key %s differs from the source's, so a table may have lost writes, or the target has another writer: "+
				"run roundtable compare, and copy to a new table if it finds differences", awsjson.AppendItem(nil, key))
		}
	}
	return nil
}
