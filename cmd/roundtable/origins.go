package main

import (
	"fmt"

	"github.com/roundtabledb/roundtable/region/server"
)

const (
	corsFlag  = "cors"
	corsUsage = "origins of the web pages that may call the API, such as https://app.example, or * for all"
)

func checkOrigins(list []string) error {
	if err := server.Origins(splitList(list...)).Validate(); err != nil {
		return fmt.Errorf("--%s: %w", corsFlag, err)
	}
	return nil
}
