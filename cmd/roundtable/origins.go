package main

import (
	"fmt"

	"github.com/roundtabledb/roundtable/region/process"
)

const (
	corsFlag  = "cors"
	corsUsage = "origins of the web pages that may call the API, such as https://app.example, or * for all"
)

func checkOrigins(list []string) error {
	if err := process.Origins(splitList(list...)).Validate(); err != nil {
		return fmt.Errorf("--%s: %w", corsFlag, err)
	}
	return nil
}
