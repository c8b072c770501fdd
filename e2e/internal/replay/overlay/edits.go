package overlay

import _ "embed"

//go:embed runtime.go.txt
var scheduler string

// An edit replaces text that occurs exactly once in a file. In the replacement, @ stands for that text.
type edit struct{ file, text, replacement string }

var edits = []edit{
	{"runtime/proc.go", "\tgoenvs()\n", "@replayInit()\n"},
	{"runtime/synctest.go", "\tif total != 1 {", "replayEnd()\n@"},
	{"runtime/panic.go", "func startpanic_m() bool {", "@ replayEnd()"},

	// Randomness: hash keys, maps, math/rand, select, simultaneous timers and crypto/rand.
	{"runtime/rand.go", "globalRand.state.Init(*seed)", "clear(seed[:]); @"},
	{"runtime/rand.go", "func rand() uint64 {", "@ if replay.active { return replayRand() }"},
	{"runtime/rand.go", "mp.cheaprand = rand()", "mp.cheaprand = seed[0]"},
	{"runtime/select.go", "cheaprandn(", "randn("},
	{"runtime/time.go", "t.rand = cheaprand()", "t.rand = rand32()"},
	{"crypto/internal/sysrand/rand.go", "func Read(b []byte) {", "@ if replayRead(b) { return }"},

	// Scheduling: the bubble has its own run queue, and real time never switches goroutines.
	{"runtime/proc.go", "func runqput(pp *p, gp *g, next bool) {", "@ if replayEnqueue(gp) { return }"},
	{"runtime/proc.go", "func globrunqput(gp *g) {", "@ if replayEnqueue(gp) { return }"},
	{"runtime/proc.go", "\t// Poll network.\n", "if replay.count > 0 { return replayNext(), false, false }\n@"},
	{"runtime/proc.go", "func retake(now int64) uint32 {", "@ if replay.active { return 0 }"},
	{"runtime/sema.go", "func internal_sync_nanotime() int64 {", "@ if b := getg().bubble; b != nil && replay.active { return b.now }"},
	{"runtime/metrics.go", "a.gRunnable += uint64(sched.runq.size)", "@; if replay.active { a.gRunnable = replay.count }"},
	{"sync/mutex.go", "func (m *Mutex) Lock() {", "@ replayYield()"},
	{"sync/rwmutex.go", "func (rw *RWMutex) RLock() {", "@ replayYield()"},

	// Garbage collection.
	{"runtime/mgc.go", "func (t gcTrigger) test() bool {", "@ if replayDefersGC(t) { return false }"},
	{"runtime/synctest.go", "\tfor {\n\t\tunlock(&bubble.mu)\n", "@replayCollect()\n"},

	// Addresses: they order the channels of a select, and maps with pointers as keys, such as a context's children.
	{"runtime/chan.go", "\tbubble   *synctestBubble\n", "@serial uintptr\n"},
	{"runtime/chan.go", "c.dataqsiz = uint(size)", "@; c.serial = replay.channels.Add(1)"},
	{"runtime/select.go", "return uintptr(unsafe.Pointer(c))", "return c.serial"},
	{"runtime/alg.go", "if t.TFlag&abi.TFlagRegularMemory != 0 {", `if replay.enabled && t.Pointers() {
		if k := t.Kind(); k == abi.Pointer || k == abi.Chan || k == abi.UnsafePointer { return replayHashPointer(*(*uintptr)(p), h) }
	} else @`},

	// Badger writes the process ID to its lock file, whose size counts in that of the store. No Linux process has this ID.
	{"os/exec.go", "return syscall.Getpid()", "return 1 << 23"},
}

// On a 64-bit machine, the calls of mapHasher in mapFiles hash all keys that can contain pointers.
const mapHasher = "typ.Hasher("

var mapFiles = []string{"map.go", "table.go", "runtime.go", "runtime_fast64.go"}

func addedFiles() map[string]string {
	return map[string]string{
		"runtime/replay.go": scheduler,
		"testing/replay.go": "package testing\nimport _ \"unsafe\"\n//go:linkname testBinary\n",
		"sync/replay.go":    "package sync\nimport _ \"unsafe\"\n//go:linkname replayYield\nfunc replayYield()\n",
		"crypto/internal/sysrand/replay.go": "package sysrand\nimport _ \"unsafe\"\n" +
			"//go:linkname replayRead\n//go:noescape\nfunc replayRead([]byte) bool\n",
		"internal/runtime/maps/replay.go": "package maps\nimport (\"internal/abi\"; \"unsafe\")\n" +
			"//go:linkname replayHashKey\nfunc replayHashKey(*abi.MapType, unsafe.Pointer, uintptr) uintptr\n",
	}
}
