package archive

import (
	"context"
	"strconv"
)

// presenceArea is outside all directories, so no release lists it or collects it as garbage.
const presenceArea = "presence/"

func (d Dir) presence() string {
	return presenceArea + escape(d.Region) + "/" + escape(d.RegionID) + "/counter"
}

// WritePresence replaces the counter by which copies of a region notice each other. It is not
// encrypted, because they may have different keys.
func (a *Archive) WritePresence(ctx context.Context, region Dir, counter int64) error {
	_, err := a.objects.putWith(ctx, archiveKey{}, region.presence(), strconv.AppendInt(nil, counter, 10))
	return err
}

// ReadPresence returns a region's counter, or 0 if it is missing or damaged.
func (a *Archive) ReadPresence(ctx context.Context, region Dir) (counter int64, err error) {
	if err = a.objects.getJSON(ctx, region.presence(), nil, &counter); Permanent(err) {
		return 0, nil
	}
	return counter, err
}

// DeletePresence removes a region's counter and keep-alive, if it has them.
func (a *Archive) DeletePresence(ctx context.Context, region Dir) error {
	if err := a.store.Delete(ctx, region.keepAlive()); err != nil {
		return err
	}
	return a.store.Delete(ctx, region.presence())
}

func (d Dir) keepAlive() string {
	return presenceArea + escape(d.Region) + "/" + escape(d.RegionID) + "/keepalive"
}

// WriteKeepAlive replaces the token by which a region shows that it is running.
func (a *Archive) WriteKeepAlive(ctx context.Context, region Dir, token int64) error {
	_, err := a.objects.putWith(ctx, archiveKey{}, region.keepAlive(), strconv.AppendInt(nil, token, 10))
	return err
}

// ReadKeepAlive returns that token, or 0 if it is missing or damaged.
func (a *Archive) ReadKeepAlive(ctx context.Context, region Dir) (token int64, err error) {
	if err = a.objects.getJSON(ctx, region.keepAlive(), nil, &token); Permanent(err) {
		return 0, nil
	}
	return token, err
}

func (d Dir) confirmation() string {
	return presenceArea + escape(d.Region) + "/" + escape(d.RegionID) + "/confirmed"
}

// WriteConfirmation stores the number of the operator's latest confirmation, which earlier disks do not know.
func (a *Archive) WriteConfirmation(ctx context.Context, region Dir, number int64) error {
	_, err := a.objects.putWith(ctx, archiveKey{}, region.confirmation(), strconv.AppendInt(nil, number, 10))
	return err
}

// ReadConfirmation returns that number, or 0 if it is missing or damaged.
func (a *Archive) ReadConfirmation(ctx context.Context, region Dir) (number int64, err error) {
	if err = a.objects.getJSON(ctx, region.confirmation(), nil, &number); Permanent(err) {
		return 0, nil
	}
	return number, err
}
