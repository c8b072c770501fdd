// Package noise makes values for tests that depend on their size on disk or in the log.
package noise

import "math/rand/v2"

// Text returns n printable ASCII characters that hardly compress, and need no escaping in JSON. A seed always gives the same.
func Text(seed, n int) string {
	const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	text, random := make([]byte, n), rand.NewPCG(uint64(seed), 0)
	for i := range text {
		text[i] = letters[random.Uint64()%uint64(len(letters))]
	}
	return string(text)
}
