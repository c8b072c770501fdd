package budget

import (
	"context"
	"errors"
	"sync"

	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	// Allowance is how many bytes of items a request may hold without a reservation.
	Allowance = 64 << 10
	// Weight is the memory reserved per byte of items: as read, as encoded, and as sent.
	Weight = 3
)

// Account counts the bytes of items that one request holds, and reserves memory for them.
// Charge and Refund may be called concurrently. A nil Account has no limit.
type Account struct {
	mu       sync.Mutex
	reserved Reservation
	// used is what has been charged, and denied what could not be.
	used, denied int
	// needed is the highest sum of both at a denial.
	needed int
}

// Open makes a an empty account with a pool.
func (a *Account) Open(p *Pool) { *a = Account{reserved: Reservation{Pool: p}} }

func cost(bytes int) int64 {
	if bytes <= Allowance {
		return 0
	}
	return int64(bytes) * Weight
}

// Charge counts bytes without waiting. After ErrBusy the caller must drop them.
func (a *Account) Charge(bytes int) error {
	if a == nil {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.reserved.TryGrow(cost(a.used + bytes)) {
		a.denied += bytes
		a.needed = max(a.needed, a.used+a.denied)
		return ErrBusy
	}
	a.used += bytes
	return nil
}

// Refund undoes a Charge. The memory stays reserved for later ones.
func (a *Account) Refund(bytes int) {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.used -= bytes
}

// Trim releases what is reserved beyond the charges.
func (a *Account) Trim() {
	if a != nil {
		a.reserved.Set(cost(a.used))
	}
}

// TryReserve reserves for further charges, unless it would have to wait.
func (a *Account) TryReserve(bytes int) bool {
	return a == nil || a.reserved.TryGrow(cost(a.used+bytes))
}

// Reserve reserves for further charges. It waits only if the account is within its Allowance.
func (a *Account) Reserve(ctx context.Context, bytes int) error {
	switch {
	case a == nil:
		return nil
	case a.used > Allowance:
		return a.reserved.GrowOrReject(cost(a.used + bytes))
	}
	return a.reserved.Grow(ctx, cost(a.used+bytes))
}

// Settle ends the charges, and reserves exactly the size of the encoded response. It never fails.
func (a *Account) Settle(bytes int) {
	if a == nil {
		return
	}
	if a.used = 0; bytes <= Allowance {
		bytes = 0
	}
	a.reserved.Set(int64(bytes))
}

// Read calls read, which must have no side effects, and charges the size of its result. If that or
// a charge within read is denied, it drops the result, waits for memory and calls read again.
func Read[T any](ctx context.Context, a *Account, read func() (result T, size int, err error)) (T, error) {
	if a == nil {
		result, _, err := read()
		return result, err
	}
	var none T
	for before, asked := a.used, 0; ; {
		a.denied, a.needed = 0, 0
		result, size, err := read()
		if a.used = before; err == nil {
			if err = a.Charge(size); err == nil {
				return result, nil
			}
		}
		if a.denied == 0 {
			return none, ReadError(err)
		}
		// Doubling ends the loop: a request with half the pool is denied nothing.
		asked = max(a.needed-before, 2*asked)
		if err := a.Reserve(ctx, asked); err != nil {
			return none, err
		}
	}
}

// ReadError turns a peer's lack of memory into ErrBusy. It is not for writes, of which another part
// or an earlier attempt may have taken effect.
func ReadError(err error) error {
	if errors.Is(err, errcode.NoMemory) {
		return ErrBusy
	}
	return err
}

// ErrOverloaded says that a partition has refused a write, which has had no effect.
var ErrOverloaded = errors.New("the partition is overloaded")

// WriteError is ReadError for one atomic write, and also turns the refusal of an overloaded partition
// into ErrOverloaded. It keeps the error if the write may have taken effect.
func WriteError(err error) error {
	switch {
	case storage.KindOf(err) != storage.Unavailable:
		return err
	case errors.Is(err, errcode.Overloaded):
		return ErrOverloaded
	}
	return ReadError(err)
}

type accountKey struct{}

// WithAccount returns a context in which reads of several partitions charge their partial results to a.
func WithAccount(ctx context.Context, a *Account) context.Context {
	return context.WithValue(ctx, accountKey{}, a)
}

// AccountOf returns the account of a context, or nil.
func AccountOf(ctx context.Context) *Account {
	a, _ := ctx.Value(accountKey{}).(*Account)
	return a
}
