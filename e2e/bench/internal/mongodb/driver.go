//go:build bench

package mongodb

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readconcern"
	"go.mongodb.org/mongo-driver/v2/mongo/writeconcern"
	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

const (
	hasDriver = true
	setName   = "bench"
)

type replicaSet struct {
	version   string
	processes []*server.Process
	// members has a direct connection to each process.
	members []*mongo.Client
	client  *mongo.Client
	items   *mongo.Collection
}

// Start starts the members in dir, which may hold their earlier data.
func Start(ctx context.Context, program, dir string, members, cacheMB int) (ReplicaSet, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	s := &replicaSet{}
	if err := s.start(ctx, program, dir, members, cacheMB); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *replicaSet) start(ctx context.Context, program, dir string, members, cacheMB int) error {
	addresses, err := server.Addresses(members)
	if err != nil {
		return err
	}
	for i, address := range addresses {
		if err := s.launch(program, filepath.Join(dir, fmt.Sprint("member-", i+1)), address, cacheMB); err != nil {
			return err
		}
	}
	for i, p := range s.processes {
		if err := p.Await(ctx, server.Dialled(addresses[i])); err != nil {
			return err
		}
	}
	var build struct {
		Version string
		Debug   bool
	}
	if err := command(ctx, s.members[0], "buildInfo", 1).Decode(&build); err != nil {
		return err
	}
	if s.version = build.Version; build.Debug {
		return missing(fmt.Errorf("%s is a debug build", program))
	}
	if err := s.elect(ctx, addresses); err != nil {
		return err
	}
	journal := true
	s.client, err = mongo.Connect(options.Client().SetHosts(addresses).SetReplicaSet(setName).SetMaxPoolSize(0).
		SetWriteConcern(&writeconcern.WriteConcern{W: writeconcern.WCMajority, Journal: &journal}).SetReadConcern(readconcern.Majority()).
		SetRetryWrites(false).SetRetryReads(false))
	if err != nil {
		return err
	}
	s.items = s.client.Database("bench").Collection("bench")
	// After an election, secondaries take a while to find the primary.
	everywhere := options.Collection().SetWriteConcern(&writeconcern.WriteConcern{W: len(addresses)})
	_, err = s.client.Database("bench").Collection("starts", everywhere).InsertOne(ctx, bson.M{})
	return err
}

func (s *replicaSet) launch(program, dir, address string, cacheMB int) error {
	host, port, err := net.SplitHostPort(address)
	if err := errors.Join(err, os.MkdirAll(dir, 0o755)); err != nil {
		return err
	}
	p, err := server.Start(dir+".log", program, "--replSet", setName, "--dbpath", dir, "--bind_ip", host, "--port", port, "--nounixsocket",
		"--wiredTigerCacheSizeGB", fmt.Sprint(float64(cacheMB)/1024), "--oplogSize", "1024", "--quiet", "--slowms", "60000")
	if err != nil {
		return err
	}
	s.processes = append(s.processes, p)
	member, err := mongo.Connect(options.Client().SetHosts([]string{address}).SetDirect(true))
	if err == nil {
		s.members = append(s.members, member)
	}
	return err
}

func command(ctx context.Context, c *mongo.Client, name string, value any, more ...bson.E) *mongo.SingleResult {
	return c.Database("admin").RunCommand(ctx, append(bson.D{{Key: name, Value: value}}, more...))
}

// elect configures the set, and waits for a primary, with all others as secondaries.
func (s *replicaSet) elect(ctx context.Context, addresses []string) error {
	var members bson.A
	for i, address := range addresses {
		members = append(members, bson.M{"_id": i, "host": address})
	}
	config := bson.M{"_id": setName, "version": 1, "members": members}
	err := s.processes[0].Await(ctx, func(ctx context.Context) error {
		err := command(ctx, s.members[0], "replSetInitiate", config).Err()
		if refusal, ok := errors.AsType[mongo.CommandError](err); ok && refusal.Name == "AlreadyInitialized" {
			// Kept data has the ports of an earlier run.
			return command(ctx, s.members[0], "replSetReconfig", config, bson.E{Key: "force", Value: true}).Err()
		}
		return err
	})
	if err != nil {
		return err
	}
	return s.processes[0].Await(ctx, func(ctx context.Context) error {
		primaries := 0
		for i, member := range s.members {
			var role struct {
				Primary   bool `bson:"isWritablePrimary"`
				Secondary bool
			}
			if err := command(ctx, member, "hello", 1).Decode(&role); err != nil {
				return err
			}
			if role.Primary {
				primaries++
			} else if !role.Secondary {
				return fmt.Errorf("member %d has not joined", i+1)
			}
		}
		if primaries != 1 {
			return fmt.Errorf("%d members are primary", primaries)
		}
		return nil
	})
}

func (s *replicaSet) Version() string { return s.version }

func (s *replicaSet) Processes() (ids []int) {
	for _, p := range s.processes {
		ids = append(ids, p.ID())
	}
	return ids
}

func (s *replicaSet) Load(ctx context.Context, n int, item func(int) Item) error {
	if _, err := s.items.Indexes().CreateOne(ctx, mongo.IndexModel{Keys: bson.M{"g": 1}}); err != nil {
		return err
	}
	return insert(ctx, s.items, n, func(i int) any { return item(i) })
}

func insert(ctx context.Context, into *mongo.Collection, n int, item func(int) any) error {
	const batchItems = 1000
	writers, writing := errgroup.WithContext(ctx)
	writers.SetLimit(4)
	for from := 0; from < n && writing.Err() == nil; from += batchItems {
		writers.Go(func() error {
			var batch []any
			for i := from; i < min(n, from+batchItems); i++ {
				batch = append(batch, item(i))
			}
			_, err := into.InsertMany(writing, batch)
			return err
		})
	}
	return errors.Join(writers.Wait(), ctx.Err())
}

func (s *replicaSet) Store(ctx context.Context, name string, indexes [][]string, n int, document func(int) []Field) (bytes int64, err error) {
	collection := s.items.Database().Collection(name)
	for _, fields := range indexes {
		var keys bson.D
		for _, field := range fields {
			keys = append(keys, bson.E{Key: field, Value: 1})
		}
		if _, err := collection.Indexes().CreateOne(ctx, mongo.IndexModel{Keys: keys}); err != nil {
			return 0, err
		}
	}
	if err := insert(ctx, collection, n, func(i int) any { return ordered(document(i)) }); err != nil {
		return 0, err
	}
	if err := s.Checkpoint(ctx); err != nil {
		return 0, err
	}
	var stats struct {
		Total int64 `bson:"totalSize"`
		Free  int64 `bson:"freeStorageSize"`
		Index map[string]struct {
			Blocks struct {
				Free int64 `bson:"file bytes available for reuse"`
			} `bson:"block-manager"`
		} `bson:"indexDetails"`
	}
	err = s.items.Database().RunCommand(ctx, bson.D{{Key: "collStats", Value: name}}).Decode(&stats)
	for _, index := range stats.Index {
		stats.Free += index.Blocks.Free
	}
	return stats.Total - stats.Free, err
}

// ordered converts lists of fields to documents.
func ordered(value any) any {
	switch value := value.(type) {
	case []Field:
		d := make(bson.D, len(value))
		for i, f := range value {
			d[i] = bson.E{Key: f.Name, Value: ordered(f.Value)}
		}
		return d
	case []any:
		for i := range value {
			value[i] = ordered(value[i])
		}
	}
	return value
}

// The driver closes the connection of a canceled request, and the next measurement would have to open another.
func uninterrupted(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
}

func (s *replicaSet) Get(ctx context.Context, key string) error {
	ctx, cancel := uninterrupted(ctx)
	defer cancel()
	return s.items.FindOne(ctx, bson.D{{Key: "_id", Value: key}}).Err()
}

func (s *replicaSet) Update(ctx context.Context, key, f, g string) error {
	ctx, cancel := uninterrupted(ctx)
	defer cancel()
	result, err := s.items.UpdateByID(ctx, key, bson.D{{Key: "$set", Value: bson.D{{Key: "f", Value: f}, {Key: "g", Value: g}}}})
	if err == nil && result.MatchedCount != 1 {
		return mongo.ErrNoDocuments
	}
	return err
}

func (s *replicaSet) Checkpoint(ctx context.Context) error {
	for _, member := range s.members {
		if err := command(ctx, member, "fsync", 1).Err(); err != nil {
			return err
		}
	}
	return nil
}

func (s *replicaSet) Close() (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	for _, c := range append(s.members, s.client) {
		if c != nil {
			_ = c.Disconnect(ctx) // the servers end anyway
		}
	}
	for _, p := range s.processes {
		err = errors.Join(err, p.Ended(), p.Kill())
	}
	return err
}
