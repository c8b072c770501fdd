package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

var errNoKey = fmt.Errorf("%w: no encryption key is configured", ErrInvalid)

// KeyInfo describes an archive key.
type KeyInfo struct {
	ID     string `json:"id"`
	Region string `json:"region"`
	// Operators are the IDs of the operator keys for which the store has a copy.
	Operators []string `json:"operatorKeys"`
	// Current says that the newest operator key opens it.
	Current bool `json:"current"`
}

// KeyPrefix is where the store has the archive keys of a region, or of all regions if region is empty.
func KeyPrefix(region string) string { return Dir{Region: region}.filter(keyArea) }

// Keys lists the archive keys of a region, or of all regions if region is empty.
func (a *Archive) Keys(ctx context.Context, region string) (keys []KeyInfo, err error) {
	prefix := ""
	if region != "" {
		prefix = escape(region) + "/"
	}
	ids, err := a.keys.list(ctx, prefix)
	if err != nil {
		return nil, err
	}
	for _, id := range ids {
		owner, _, _ := strings.Cut(id, "/")
		info := KeyInfo{ID: id, Region: unescape(owner)}
		if info.Operators, err = listNames(ctx, a.store, keyArea+id+"/"); err != nil {
			return nil, err
		}
		if len(a.keys.keys) > 0 {
			_, err := a.keys.unwrap(ctx, id, a.keys.keys[0])
			if err != nil && !Permanent(err) {
				return nil, err
			}
			info.Current = err == nil
		}
		keys = append(keys, info)
	}
	return keys, nil
}

// Rewrap makes the archive keys of a region, or of all regions, readable with the newest operator
// key, and returns how many it wrapped. It continues past keys that it cannot open, and reports them.
func (a *Archive) Rewrap(ctx context.Context, region string) (wrapped int, err error) {
	if len(a.keys.keys) == 0 {
		return 0, errNoKey
	}
	keys, err := a.Keys(ctx, region)
	if err != nil {
		return 0, err
	}
	var unreadable []error
	for _, info := range keys {
		if info.Current {
			continue
		}
		key, err := a.keys.open(ctx, info.ID)
		if Permanent(err) {
			unreadable = append(unreadable, fmt.Errorf("%s%s: %w", keyArea, info.ID, err))
			continue
		}
		if err == nil {
			err = a.keys.wrap(ctx, key, a.keys.keys[0])
		}
		if err != nil {
			return wrapped, err
		}
		wrapped++
	}
	return wrapped, errors.Join(unreadable...)
}

// Retire deletes the copies of a region's archive keys that an operator key opens, and returns
// their number. It deletes nothing unless the newest operator key opens all of those keys.
func (a *Archive) Retire(ctx context.Context, region, operatorID string) (deleted int, err error) {
	switch {
	case len(a.keys.keys) == 0:
		return 0, errNoKey
	case a.keys.keys[0].ID() == operatorID:
		return 0, invalid("%s is the newest key: put its replacement on the first line of the key file", operatorID)
	}
	keys, err := a.Keys(ctx, region)
	if err != nil {
		return 0, err
	}
	keys = slices.DeleteFunc(keys, func(k KeyInfo) bool { return !slices.Contains(k.Operators, operatorID) })
	for _, k := range keys {
		if !k.Current {
			return 0, invalid("key %s does not open %s%s yet: rewrap first", a.keys.keys[0].ID(), keyArea, k.ID)
		}
	}
	for _, k := range keys {
		if err := a.store.Delete(ctx, keyArea+k.ID+"/"+operatorID); err != nil {
			return deleted, err
		}
		deleted++
	}
	return deleted, nil
}
