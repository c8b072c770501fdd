package main

import "fmt"

// fillRate is a guess, for the time that all will take.
const fillRate = 25_000

func exactly(got, want int) error {
	if got != want {
		return fmt.Errorf("%d items were found of %d", got, want)
	}
	return nil
}
