package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// refusal is an ErrInvalid that concerns the operator's keys, so its text does not blame the archive.
type refusal string

func (r refusal) Error() string { return string(r) }
func (r refusal) Unwrap() error { return ErrInvalid }

const errNoKey = refusal("no encryption key is configured")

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
	ids, err := a.objects.keys.list(ctx, prefix)
	if err != nil {
		return nil, err
	}
	for _, id := range ids {
		owner, _, _ := strings.Cut(id, "/")
		info := KeyInfo{ID: id, Region: unescape(owner)}
		if info.Operators, err = listNames(ctx, a.store, keyArea+id+"/"); err != nil {
			return nil, err
		}
		if len(a.objects.keys.keys) > 0 {
			_, err := a.objects.keys.unwrap(ctx, id, a.objects.keys.keys[0])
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
	if len(a.objects.keys.keys) == 0 {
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
		key, err := a.objects.keys.open(ctx, info.ID)
		if Permanent(err) {
			unreadable = append(unreadable, fmt.Errorf("%s%s: %w", keyArea, info.ID, err))
			continue
		}
		if err == nil {
			err = a.objects.keys.wrap(ctx, key, a.objects.keys.keys[0])
		}
		if err != nil {
			return wrapped, err
		}
		wrapped++
	}
	return wrapped, errors.Join(unreadable...)
}

// Retire deletes the copies of a region's archive keys that an operator key opens, and returns
// their number. It deletes nothing unless the newest operator key opens all of those keys, and no
// running region of that name needs the retired one.
// It ignores the regions with the IDs lostIDs, which the caller knows to be lost.
func (a *Archive) Retire(ctx context.Context, region, operatorID string, lostIDs []string) (deleted int, err error) {
	switch {
	case len(a.objects.keys.keys) == 0:
		return 0, errNoKey
	case a.objects.keys.keys[0].ID() == operatorID:
		return 0, refusal(operatorID + " is the newest key: put its replacement on the first line of the key file")
	}
	keys, err := a.Keys(ctx, region)
	if err != nil {
		return 0, err
	}
	keys = slices.DeleteFunc(keys, func(k KeyInfo) bool { return !slices.Contains(k.Operators, operatorID) })
	for _, k := range keys {
		if !k.Current {
			return 0, refusal(fmt.Sprintf("key %s does not open %s%s yet: rewrap first", a.objects.keys.keys[0].ID(), keyArea, k.ID))
		}
	}
	if err := a.checkUnused(ctx, region, operatorID, lostIDs); err != nil {
		return 0, err
	}
	for _, k := range keys {
		if err := a.store.Delete(ctx, keyArea+k.ID+"/"+operatorID); err != nil {
			return deleted, err
		}
		deleted++
	}
	return deleted, nil
}

// KeyUseWindow is how long a region counts as running after it has written its list of resources.
const KeyUseWindow = 30 * time.Minute

// checkUnused names the running regions whose newest key is operatorID. Regions of one name share
// their archive keys, but each keeps rewriting its own list of resources, whose header names its key.
func (a *Archive) checkUnused(ctx context.Context, region, operatorID string, lostIDs []string) error {
	branches, err := a.Branches(ctx, Dir{Region: region})
	if err != nil {
		return err
	}
	for _, d := range branches {
		if !slices.Contains(lostIDs, d.RegionID) { // its list of resources speaks for at most one of its copies
			return fmt.Errorf("region %s with ID %s has moved or was copied, and may still need key %s: run roundtable backup confirm-move "+
				"in the original and retry after a minute, or, if it is gone for good, pass --lost-region-id %[2]s", d.Region, d.RegionID, operatorID)
		}
	}
	var users []error
	for listed, err := range objstore.All(ctx, a.store, Dir{Region: region}.filter(resourceArea)) {
		if err != nil {
			return fmt.Errorf("list the regions that may need key %s: %w", operatorID, err)
		}
		d, ok := parseResources(listed.Key)
		if !ok || time.Since(listed.Modified) >= KeyUseWindow || slices.Contains(lostIDs, d.RegionID) {
			continue
		}
		switch o, err := a.objects.getObject(ctx, listed.Key, nil); {
		case err != nil:
			return fmt.Errorf("cannot tell whether region %s with ID %s needs key %s: %w", d.Region, d.RegionID, operatorID, err)
		case createdUnder(o.keyID, operatorID):
			users = append(users, fmt.Errorf("region %s with ID %s still needs key %s, which was its newest at %s: "+
				"restart its nodes with the new key and retry after a minute, or, if it is gone for good, pass --lost-region-id %[2]s",
				d.Region, d.RegionID, operatorID, listed.Modified.UTC().Format(time.RFC3339)))
		}
	}
	return errors.Join(users...)
}
