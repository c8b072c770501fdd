// Package must ends a test at an unexpected error. It imports nothing, so the tests of every layer can use it.
package must

// T is the part of testing.TB, and of rapid.T, that Succeed needs.
type T interface {
	Helper()
	Fatal(args ...any)
}

// Succeed fails the test at once if err is not nil.
func Succeed(t T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Get returns v, and panics if err is not nil. Go passes a call's results only as the whole argument list, so it cannot take a T.
func Get[V any](v V, err error) V {
	if err != nil {
		panic(err)
	}
	return v
}
