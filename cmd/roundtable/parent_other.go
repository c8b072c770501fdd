//go:build !linux

package main

func keepParentDeathSignal() {}
