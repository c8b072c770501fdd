//go:build bench && linux

package slowdisk

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// The last of so many parts of a file is never evicted. An SSTable has its index and Bloom filter there,
// which a real page cache would keep, because every lookup uses them.
const indexPart = 32

type mount struct {
	disk *Disk
	// cached goes to the goroutine that evicts. A request cannot, because eviction waits for pages that requests have locked.
	cached chan extent
}

// Mount covers dir with a view of itself, of which the page cache holds about cacheBytes.
func (d *Disk) Mount(dir string, cacheBytes int64) error {
	covered, err := os.Open(dir)
	if err != nil {
		return err
	}
	root, err := fs.NewLoopbackRoot(fmt.Sprint("/proc/self/fd/", covered.Fd()))
	if err != nil {
		return errors.Join(err, covered.Close())
	}
	m, timeout := &mount{disk: d, cached: make(chan extent, 1<<16)}, time.Hour
	top := &node{root.(*fs.LoopbackNode), m}
	server, err := fs.Mount(dir, top, &fs.Options{
		EntryTimeout: &timeout, AttrTimeout: &timeout,
		MountOptions: fuse.MountOptions{
			Name: "slowdisk", DirectMountStrict: true, MaxBackground: 1024, ExplicitDataCacheControl: true, DisableXAttrs: true, DisableSplice: true,
		},
	})
	if err != nil {
		return errors.Join(fmt.Errorf("%w: mount a FUSE file system: %w", ErrUnavailable, err), covered.Close())
	}
	ctx, stop := context.WithCancel(context.Background())
	var evictor sync.WaitGroup
	evictor.Go(func() {
		for c := (cache{capacity: cacheBytes}); ctx.Err() == nil; {
			select {
			case e := <-m.cached:
				c.add(e)
			case <-ctx.Done():
			}
		}
	})
	d.unmounts = append(d.unmounts, func() error {
		stop()
		evictor.Wait()
		return errors.Join(server.Unmount(), covered.Close())
	})
	return nil
}

type node struct {
	*fs.LoopbackNode
	mount *mount
}

func (n *node) WrapChild(_ context.Context, child fs.InodeEmbedder) fs.InodeEmbedder {
	return &node{child.(*fs.LoopbackNode), n.mount}
}

func (n *node) Open(ctx context.Context, flags uint32) (fs.FileHandle, uint32, syscall.Errno) {
	handle, _, errno := n.LoopbackNode.Open(ctx, flags)
	if errno != 0 {
		return nil, 0, errno
	}
	return n.wrap(handle, n.EmbeddedInode(), n.Path(nil)), fuse.FOPEN_KEEP_CACHE, 0
}

func (n *node) Create(ctx context.Context, name string, flags, mode uint32, out *fuse.EntryOut) (*fs.Inode, fs.FileHandle, uint32, syscall.Errno) {
	inode, handle, _, errno := n.LoopbackNode.Create(ctx, name, flags, mode, out)
	if errno != 0 {
		return nil, nil, 0, errno
	}
	return inode, n.wrap(handle, inode, name), fuse.FOPEN_KEEP_CACHE, 0
}

// wrap leaves out the logs of Badger's memtables, which are always in memory.
func (n *node) wrap(handle fs.FileHandle, inode *fs.Inode, name string) fs.FileHandle {
	if filepath.Ext(name) == ".mem" {
		return handle
	}
	return &file{handle.(*fs.LoopbackFile), inode, n.mount}
}

type file struct {
	*fs.LoopbackFile
	inode *fs.Inode
	mount *mount
}

// PassthroughFd keeps the kernel from using the covered file directly.
func (*file) PassthroughFd() (int, bool) { return 0, false }

func (f *file) Read(ctx context.Context, buffer []byte, offset int64) (fuse.ReadResult, syscall.Errno) {
	// A disk is not read for a hole, as when a new file is written through a mapping.
	if data, errno := f.Lseek(ctx, uint64(offset), unix.SEEK_DATA); errno == 0 && int64(data) < offset+int64(len(buffer)) {
		f.mount.disk.wait(len(buffer))
		f.track(ctx, offset, len(buffer), true)
	}
	return f.LoopbackFile.Read(ctx, buffer, offset)
}

func (f *file) Write(ctx context.Context, data []byte, offset int64) (uint32, syscall.Errno) {
	defer f.track(ctx, offset, len(data), false)
	return f.LoopbackFile.Write(ctx, data, offset)
}

func (f *file) track(ctx context.Context, offset int64, size int, keepIndex bool) {
	e := extent{f, offset, int64(size)}
	if a := (fuse.AttrOut{}); keepIndex && f.Getattr(ctx, &a) == 0 {
		e.size = min(e.size, int64(a.Size-a.Size/indexPart)-offset)
	}
	if e.size > 0 {
		select {
		case f.mount.cached <- e:
		default: // it stays cached
		}
	}
}

// evict also unmaps the pages. It fails if the file has been deleted.
func (f *file) evict(offset, size int64) { _ = f.inode.NotifyContent(offset, size) }
