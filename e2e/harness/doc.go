// Package harness ties what package cmd/tools/local starts to a test: it is gone when the test
// ends, and a process that ends without having been told to, or that panics, fails its
// test and shows what it logged.
//
// A package of tests builds the binary once, with Main:
//
//	func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }
//
// ROUNDTABLE_BINARY names one that was built already. ROUNDTABLE_E2E_DIR names
// a directory where data and logs of the tests stay for a look at them.
package harness
