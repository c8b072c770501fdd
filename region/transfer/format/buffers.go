package format

import (
	"bufio"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

// Buffers is a Reader's memory, which takes longer to allocate than a small file takes to read.
// The zero value is ready for use, by one Reader at a time.
type Buffers struct {
	input *bufio.Reader
	text  []byte
	guard bombGuard
	gzip  gzip.Reader
	// zstd has no goroutines, so it need not be closed.
	zstd   *zstd.Decoder
	window int
}

func (b *Buffers) reset(file io.Reader) {
	if b.input == nil {
		b.input, b.text = bufio.NewReaderSize(nil, 32<<10), make([]byte, 0, 2*maxLookahead)
	}
	b.input.Reset(file)
	b.guard = bombGuard{}
}

func (b *Buffers) zstdReader(r io.Reader, window int) (_ io.Reader, err error) {
	if b.zstd != nil && b.window == window {
		return b.zstd, b.zstd.Reset(r)
	}
	b.window = window
	b.zstd, err = zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(uint64(window)), zstd.WithDecoderMaxMemory(uint64(window)))
	return b.zstd, err
}
