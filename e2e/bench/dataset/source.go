package dataset

import (
	"math"
	"math/bits"
	"strconv"
	"strings"
	"sync"
	"time"
)

// source is a SplitMix64 generator, which costs nothing to seed.
type source uint64

func (r *source) next() uint64 {
	*r += 0x9e3779b97f4a7c15
	x := uint64(*r)
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// at derives an independent source for each number.
func (r source) at(n int) source {
	r = source(r.next() ^ uint64(n))
	return source(r.next())
}

func (r *source) below(n int) int {
	high, _ := bits.Mul64(r.next(), uint64(n))
	return int(high)
}

// zipf returns a rank below n, with a probability that is inverse to the rank.
func (r *source) zipf(n int) int { return rank(float64(r.next()>>11)/(1<<53), n) }

func rank(quantile float64, n int) int {
	return min(n, int(math.Exp(quantile*math.Log(float64(n+1))))) - 1
}

// oneOf prefers the first choices.
func (r *source) oneOf(choices ...string) string { return choices[r.zipf(len(choices))] }

const (
	decimal   = "0123456789"
	hex       = decimal + "abcdef"
	base32    = decimal + "ABCDEFGHJKMNPQRSTVWXYZ"
	base64URL = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz" + decimal + "-_"
)

// chars draws from an alphabet of at most 64 characters.
func (r *source) chars(alphabet string, n int) string {
	b := make([]byte, n)
	var rest, digit uint64
	for i := range b {
		if i%8 == 0 {
			rest = r.next()
		}
		digit, rest = bits.Mul64(rest, uint64(len(alphabet)))
		b[i] = alphabet[digit]
	}
	return string(b)
}

func (r *source) uuid() string {
	h := r.chars(hex, 30)
	return h[:8] + "-" + h[8:12] + "-4" + h[12:15] + "-" + r.chars(hex[8:12], 1) + h[15:18] + "-" + h[18:]
}

// ulid begins with a time in milliseconds.
func (r *source) ulid(ms int64) string {
	var prefix [10]byte
	for i := range prefix {
		prefix[i] = base32[ms>>(45-5*i)&31]
	}
	return string(prefix[:]) + r.chars(base32, 16)
}

func (r *source) ipAddress() string {
	part := func() string { return strconv.Itoa(r.below(256)) }
	return part() + "." + part() + "." + part() + "." + part()
}

// instant returns the time of the nth of some events that are about so many milliseconds apart.
func (r *source) instant(n, interval int) int64 {
	const start = 1_772_000_000_000 // February 2026
	return start + int64(n)*int64(interval) + int64(r.below(interval))
}

// timestamp formats a time as JavaScript does.
func timestamp(ms int64) string {
	b := time.UnixMilli(ms).UTC().AppendFormat(make([]byte, 0, 32), time.RFC3339)
	return string(append(b[:len(b)-1], '.', decimal[ms/100%10], decimal[ms/10%10], decimal[ms%10], 'Z'))
}

// vocabulary is in order of frequency: common English words, and then invented ones, of which the rare are longer.
var vocabulary = sync.OnceValue(func() []string {
	words := strings.Fields(`the a and to it of is in for was this my that on with not but as very have so you are one be they good all at
		if or just well can had like when would works after fits from little out than nice much bought love only time about better`)
	onsets := strings.Fields("s t c r p m l d n b h f g w tr st v pr sh ch k cl br th j gr pl fl sk")
	nuclei := strings.Fields("a e o i u ea y ou ai ee oa ie")
	codas := strings.Split(",r,n,t,s,d,l,m,ng,st,nd,ck,ll,p", ",")
	for r := source(1); len(words) < 30_000; {
		syllables, word := 1+r.below(2), ""
		if r.below(len(words)) > 500 {
			syllables = min(3, syllables+r.below(3))
		}
		for range syllables {
			word += r.oneOf(onsets...) + r.oneOf(nuclei...) + r.oneOf(codas...)
		}
		words = append(words, word)
	}
	return words
})

// name returns one of so many proper names.
func (r *source) name(among int) string {
	word := vocabulary()[2000+r.zipf(among)]
	return string(rune(word[0]-'a'+'A')) + word[1:]
}

// prose returns whole sentences of at least n bytes.
func (r *source) prose(n int) string {
	words, b := vocabulary(), make([]byte, 0, n+128)
	for len(b) <= n {
		first := len(b)
		for range 5 + r.below(14) {
			b = append(append(b, words[r.zipf(len(words))]...), ' ')
		}
		b[first] -= 'a' - 'A'
		b = append(b[:len(b)-1], ". "...)
	}
	return string(b[:len(b)-1])
}
