package main

func mebibytes(n int64) float64 { return float64(n) / (1 << 20) }
