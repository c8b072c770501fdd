package migrate

import (
	"net/http"
	"sync/atomic"
	"time"
)

// serverClock is a transport that learns the endpoint's time from Date headers, so that a wrong local
// clock neither hides lag nor moves a position.
type serverClock struct {
	transport http.RoundTripper
	ahead     atomic.Int64
}

// offset is how far the endpoint's clock is ahead, to about a second.
func (c *serverClock) offset() time.Duration { return time.Duration(c.ahead.Load()) }

// RoundTrip corrects the offset by the least amount that explains the response.
func (c *serverClock) RoundTrip(r *http.Request) (*http.Response, error) {
	sent := time.Now()
	response, err := c.transport.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if date, err := http.ParseTime(response.Header.Get("Date")); err == nil {
		c.ahead.Store(int64(min(max(c.offset(), time.Until(date)), date.Add(time.Second).Sub(sent))))
	}
	return response, nil
}
