package operations

import (
	"errors"
	"fmt"
	"net/http"
	"syscall"
)

// ErrNothingRuns means that no program listens at the endpoint.
var ErrNothingRuns = errors.New("connection refused: set --endpoint to the address of a running node. \"roundtable serve\" listens on port 8080 (--ops-listen), \"roundtable dev\" on 8000 and \"roundtable demo\" on 8001")

// ErrNoRoute means that the server at the endpoint lacks the route.
var ErrNoRoute = errors.New("404 Not Found: this is not a node's operations port (--ops-listen, 8080 by default). If the port is right, the node is too old for this command")

// Explain formats a node's error response, or adds a hint if the endpoint is not an operations port.
func Explain(err error) error {
	var refused *Refusal
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return ErrNothingRuns
	case errors.As(err, &refused) && refused.Code == http.StatusNotFound:
		return fmt.Errorf("%w: upgrade it", ErrNoRoute)
	case refused != nil && refused.Text != "":
		return errors.New(refused.Text)
	}
	return err
}
