package item

import (
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"strconv"
	"testing"
)

func rawList(t testing.TB, numbers ...string) Raw {
	t.Helper()
	values := make([]Value, len(numbers))
	for i, text := range numbers {
		n, err := ParseNumber(text)
		if err != nil {
			t.Fatal(err)
		}
		values[i] = Num(n)
	}
	return AppendValue(nil, List(values))
}

func TestFloat32sRoundsLikeStrconv(t *testing.T) {
	texts := []string{"0", "1", "-1", "100", "0.1", "16777217", "16777219", "16777217.000000000000001", "1e-45", "7e-46", "-1e-130",
		"1.17549435e-38", "3.4028235e38", "3.4028235677973366e38", "3.4028235677973367e38", "-1e39", "9e125"}
	rng := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		f := math.Float32frombits(rng.Uint32N(0x7f7fffff))
		halfway := big.NewFloat((float64(f) + float64(math.Nextafter32(f, math.MaxFloat32))) / 2)
		texts = append(texts, fmt.Sprint(-f), fmt.Sprint(rng.NormFloat64()), fmt.Sprint(float32(rng.NormFloat64())), halfway.Text('e', rng.IntN(38)))
	}
	got := make([]float32, 3)
	for _, text := range texts {
		want, err := strconv.ParseFloat(text, 32)
		// The last element is too near the end for the fast path.
		ok := rawList(t, text, "0.123456789", text).Float32s(got)
		if ok != (err == nil) || ok && (got[0] != float32(want) || got[2] != float32(want)) {
			t.Fatalf("%s: got %v, %t; want %v, %v", text, got, ok, float32(want), err)
		}
	}
}

func TestFloat32sRefusesOtherValues(t *testing.T) {
	one := Num(NumberFromInt(1))
	for _, v := range []Value{one, String("1"), List(nil), List([]Value{one}), List([]Value{one, one, one}), List([]Value{one, Null()})} {
		if Raw(AppendValue(nil, v)).Float32s(make([]float32, 2)) {
			t.Errorf("%v passed for two numbers", v)
		}
	}
}

func BenchmarkFloat32s(b *testing.B) {
	texts := make([]string, 384)
	for i := range texts {
		texts[i] = fmt.Sprint(rand.NormFloat64() / 20)
	}
	list, dst := rawList(b, texts...), make([]float32, len(texts))
	for b.Loop() {
		list.Float32s(dst)
	}
}
