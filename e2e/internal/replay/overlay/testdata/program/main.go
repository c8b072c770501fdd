// Command program must not start if it is built with the overlay, although it links package testing.
package main

import "testing"

func main() { println("started", testing.Testing()) }
