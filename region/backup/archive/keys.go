package archive

import (
	"context"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/roundtabledb/roundtable/storage/seal"
)

// An archive key's ID is REGION/CREATOR-RANDOM, where CREATOR is the ID of the operator key that
// was newest at the time. A wrapped copy is stored as keys/ID/OPERATOR for each operator key.
var keyIDPattern = regexp.MustCompile(`^[\w%+~-][\w%+~.-]*/[0-9a-f]{8}-[a-z2-7]{20}$`)

// createdUnder reports whether the writers that use an archive key have operatorID as their newest key.
func createdUnder(keyID, operatorID string) bool { return strings.Contains(keyID, "/"+operatorID+"-") }

// keyCheckInterval is how often a writer makes sure that the store still has its key.
const keyCheckInterval = time.Minute

// archiveKey is an unwrapped key. The zero value does not encrypt.
type archiveKey struct {
	id      string
	sealer  *seal.Sealer
	wrapped []byte
	checked time.Time
	// created says that this process has generated the key.
	created bool
}

func (key archiveKey) fresh() bool { return time.Since(key.checked) < keyCheckInterval }

// keyring caches archive keys. Nodes that race create one key each, which is harmless.
type keyring struct {
	objects *objectStore
	keys    []seal.Key
	opened  sync.Map // ID to archiveKey
	writing sync.Map // region to archiveKey
	// refreshing keeps concurrent writers from creating a key each. Keys are never deleted.
	refreshing *semaphore.Weighted
	// confirmed is nil without Archive.SetRegion.
	confirmed func(context.Context) bool
}

func newKeyring(objects *objectStore, keys []seal.Key) *keyring {
	return &keyring{objects: objects, keys: keys, refreshing: semaphore.NewWeighted(1)}
}

// lostKey returns the object of an archive key, if err says that it is missing or damaged.
func lostKey(err error) string {
	if e, ok := errors.AsType[*ObjectError](err); ok && IsLoss(e) && strings.HasPrefix(e.Key, keyArea) {
		return e.Key
	}
	return ""
}

func (k *keyring) cached(region string) archiveKey {
	value, _ := k.writing.Load(region)
	key, _ := value.(archiveKey)
	return key
}

// current returns the key for new objects of a region.
func (k *keyring) current(ctx context.Context, region string) (key archiveKey, err error) {
	if len(k.keys) == 0 {
		return key, nil
	}
	if key = k.cached(region); key.fresh() {
		return key, nil
	}
	if err := k.refreshing.Acquire(ctx, 1); err != nil {
		return key, err
	}
	defer k.refreshing.Release(1)
	if key = k.cached(region); key.fresh() {
		return key, nil
	}
	if key.id == "" {
		if key, err = k.findOrCreate(ctx, region); err != nil {
			return key, err
		}
	}
	operators, err := k.operatorsFor(ctx, region, key)
	if err != nil {
		return key, err
	}
	for _, operator := range operators {
		if err := k.wrap(ctx, key, operator); err != nil {
			return key, err
		}
	}
	key.checked = time.Now()
	k.writing.Store(region, key)
	return key, nil
}

// operatorsFor returns the operator keys that are to open an archive key. Nodes that a rolling restart has not
// reached yet know only the older ones. But a key that a copy has added must not open the original's objects,
// and the original may come to use an archive key that the copy has created.
func (k *keyring) operatorsFor(ctx context.Context, region string, key archiveKey) ([]seal.Key, error) {
	if confirmed := k.confirmed; len(k.keys) == 1 || confirmed == nil || confirmed(ctx) {
		return k.keys, nil
	}
	if !key.created {
		return k.keys[:1], nil
	}
	copies, err := listNames(ctx, k.objects.store, KeyPrefix(region))
	return slices.DeleteFunc(slices.Clone(k.keys), func(operator seal.Key) bool {
		id := operator.ID()
		return id != k.keys[0].ID() && !slices.ContainsFunc(copies, func(name string) bool { return path.Base(name) == id })
	}), err
}

// findOrCreate ignores archive keys created under older operator keys, so that rotating the
// operator key also rotates the archive key.
func (k *keyring) findOrCreate(ctx context.Context, region string) (archiveKey, error) {
	prefix := escape(region) + "/" + k.keys[0].ID() + "-"
	ids, err := k.list(ctx, prefix)
	if err != nil {
		return archiveKey{}, err
	}
	for _, id := range ids {
		if key, err := k.open(ctx, id); !Permanent(err) {
			return key, err
		}
	}
	sealer, wrapped, err := seal.New(k.keys[0])
	return archiveKey{id: prefix + uniqueName(), sealer: sealer, wrapped: wrapped, created: true}, err
}

func (k *keyring) list(ctx context.Context, prefix string) (ids []string, err error) {
	names, err := listNames(ctx, k.objects.store, keyArea+prefix)
	for _, name := range names {
		if id := path.Dir(prefix + name); keyIDPattern.MatchString(id) {
			ids = append(ids, id)
		}
	}
	return slices.Compact(ids), err
}

func (k *keyring) open(ctx context.Context, id string) (archiveKey, error) {
	if id == "" {
		return archiveKey{}, nil
	}
	if cached, ok := k.opened.Load(id); ok {
		return cached.(archiveKey), nil
	}
	operators, err := listNames(ctx, k.objects.store, keyArea+id+"/")
	if err != nil {
		return archiveKey{}, fmt.Errorf("list archive keys: %v", err)
	}
	if len(operators) == 0 {
		return archiveKey{}, &ObjectError{keyArea + id, ErrMissing}
	}
	err = &KeyError{Need: operators}
	for _, operator := range k.keys {
		if !slices.Contains(operators, operator.ID()) {
			continue
		}
		var key archiveKey
		if key, err = k.unwrap(ctx, id, operator); err == nil {
			k.opened.Store(id, key)
		}
		if !Permanent(err) {
			return key, err
		}
	}
	return archiveKey{}, err
}

func (k *keyring) unwrap(ctx context.Context, id string, operator seal.Key) (archiveKey, error) {
	name := keyArea + id + "/" + operator.ID()
	o, err := k.objects.getObject(ctx, name, nil)
	if err != nil {
		return archiveKey{}, err
	}
	wrapped, err := k.objects.decode(o, archiveKey{})
	if err != nil {
		return archiveKey{}, err
	}
	sealer, _, err := seal.Unlock(wrapped, []seal.Key{operator})
	if err != nil {
		return archiveKey{}, damaged(name, err)
	}
	return archiveKey{id: id, sealer: sealer, wrapped: wrapped}, nil
}

// wrap stores a copy of key for an operator key, unless the store has an intact one.
func (k *keyring) wrap(ctx context.Context, key archiveKey, operator seal.Key) error {
	if _, err := k.unwrap(ctx, key.id, operator); !Permanent(err) {
		return err
	}
	_, wrapped, err := seal.Unlock(key.wrapped, append([]seal.Key{operator}, k.keys...))
	if err != nil {
		return err
	}
	if wrapped == nil {
		wrapped = key.wrapped
	}
	// The object's checksum ties the copy to its name, so that no writer adopts the wrong secret.
	_, err = k.objects.putWith(ctx, archiveKey{}, keyArea+key.id+"/"+operator.ID(), wrapped)
	return err
}
