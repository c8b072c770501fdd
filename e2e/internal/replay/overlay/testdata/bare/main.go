// Command bare must not start if it is built with the overlay.
package main

func main() { println("started") }
