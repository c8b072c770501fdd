package testkit

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cmd/internal/days"
	"github.com/roundtabledb/roundtable/cmd/internal/faults"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
)

const (
	controlPath = "/dev"
	maxBody     = 64 << 10
)

// statusError is an error with its HTTP status.
type statusError struct {
	status  int
	message string
}

func (e *statusError) Error() string { return e.message }

func badRequest(format string, args ...any) error {
	return &statusError{http.StatusBadRequest, fmt.Sprintf(format, args...)}
}

func statusOf(err error) int {
	if e, ok := errors.AsType[*statusError](err); ok {
		return e.status
	}
	return http.StatusInternalServerError
}

// request has the fields of all routes.
type request struct {
	accessKey          string
	regions            []string
	delay, timeout, by time.Duration
	fault              faults.Rule
}

// route is a POST route. Besides accessKeyId, it takes only the fields that it lists.
type route struct {
	required, optional []string
	serve              func(context.Context, *Kit, request) error
}

var routes = map[string]route{
	"cut": {required: []string{"regions"}, serve: func(ctx context.Context, k *Kit, r request) error {
		return k.Cut(ctx, r.accessKey, r.regions)
	}},
	"heal": {optional: []string{"regions"}, serve: func(ctx context.Context, k *Kit, r request) error {
		return k.Heal(ctx, r.accessKey, r.regions)
	}},
	"delay": {required: []string{"delay"}, optional: []string{"regions"}, serve: func(ctx context.Context, k *Kit, r request) error {
		return k.Delay(ctx, r.accessKey, r.regions, r.delay)
	}},
	"converge": {optional: []string{"timeout"}, serve: func(ctx context.Context, k *Kit, r request) error {
		return k.Converge(ctx, r.accessKey, r.timeout)
	}},
	"advance-time": {required: []string{"by"}, serve: func(ctx context.Context, k *Kit, r request) error {
		return k.AdvanceTime(ctx, r.accessKey, r.by)
	}},
	"reset":        {serve: func(ctx context.Context, k *Kit, r request) error { return k.Reset(ctx, r.accessKey) }},
	"inject-fault": kitFaultRoutes["inject-fault"],
	"clear-faults": kitFaultRoutes["clear-faults"],
}

// controller serves control routes.
type controller struct {
	routes map[string]route
	// kit is passed to the routes. It is nil for a node without one.
	kit *Kit
	// state returns the response to a request that has succeeded.
	state           func(accessKey string) any
	remoteOperators bool
}

func (k *Kit) serveControl(w http.ResponseWriter, r *http.Request) {
	c := controller{routes, k, func(accessKey string) any { return k.State(accessKey) }, k.o.RemoteOperators}
	c.serve(w, r)
}

// isControl leaves API requests alone, because their clients may use any path.
func isControl(r *http.Request) bool {
	return (r.URL.Path == controlPath || strings.HasPrefix(r.URL.Path, controlPath+"/")) && r.Header.Get("X-Amz-Target") == ""
}

func (c *controller) serve(w http.ResponseWriter, r *http.Request) {
	var result any
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	if accessKey, err := c.control(w, r); err != nil {
		result = map[string]string{"message": err.Error()}
		w.WriteHeader(statusOf(err))
	} else {
		result = c.state(accessKey)
	}
	_ = json.NewEncoder(w).Encode(result) // the client may have gone
}

// control executes a request, and returns the access key that it names.
func (c *controller) control(w http.ResponseWriter, r *http.Request) (accessKey string, err error) {
	if err := c.admit(r); err != nil {
		return "", err
	}
	name := strings.TrimPrefix(strings.TrimPrefix(r.URL.Path, controlPath), "/")
	route, known := c.routes[name]
	method, query := http.MethodPost, r.URL.Query()
	if name == "" {
		method, known, accessKey = http.MethodGet, true, query.Get("accessKeyId")
		query.Del("accessKeyId")
	}
	switch {
	case !known:
		return "", &statusError{http.StatusNotFound, fmt.Sprintf("unknown route %.80q: under %s are %s",
			r.URL.Path, controlPath, strings.Join(slices.Sorted(maps.Keys(c.routes)), ", "))}
	case r.Method != method:
		w.Header().Set("Allow", method)
		return "", &statusError{http.StatusMethodNotAllowed, fmt.Sprintf("%s takes %s", r.URL.Path, method)}
	case len(query) > 0:
		return "", badRequest("unknown query parameter %.80q", slices.Min(slices.Collect(maps.Keys(query))))
	case name == "":
		return accessKey, nil
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
	if err != nil {
		return "", badRequest("read the body: %v", err)
	}
	request, err := route.parse(body)
	if err != nil {
		return "", err
	}
	// The server's timeouts are shorter than a wait may be. Every connection supports deadlines.
	deadline, connection := time.Now().Add(maxTimeout+time.Minute), http.NewResponseController(w)
	_, _ = connection.SetReadDeadline(deadline), connection.SetWriteDeadline(deadline)
	return request.accessKey, route.serve(r.Context(), c.kit, request)
}

// admit applies the rules of the operator routes, none of which depends on a signature here.
func (c *controller) admit(r *http.Request) error {
	// The standard check exempts GET.
	asPost := &http.Request{Method: http.MethodPost, Host: r.Host, URL: r.URL, Header: r.Header}
	if new(http.CrossOriginProtection).Check(asPost) != nil || opsguard.MayBeRebound(r) {
		return &statusError{http.StatusForbidden, "cross-site requests are not allowed"}
	}
	if !c.remoteOperators && !opsguard.IsLocal(r) {
		return &statusError{http.StatusForbidden,
			"call this route from the same machine with localhost or 127.0.0.1 as the host, or start dev with --allow-remote-operators"}
	}
	return nil
}

func (rt route) parse(body []byte) (request, error) {
	r := request{timeout: DefaultTimeout}
	var fields map[string]json.RawMessage
	if len(bytes.TrimSpace(body)) > 0 && json.Unmarshal(body, &fields) != nil {
		return r, badRequest("the body must be a JSON object")
	}
	const durationForm = `a duration such as "200ms" or "25h"`
	targets := map[string]struct {
		value any
		form  string
	}{
		"accessKeyId": {&r.accessKey, "a string"},
		"regions":     {&r.regions, "a list of region names"},
		"delay":       {(*duration)(&r.delay), durationForm},
		"timeout":     {(*duration)(&r.timeout), durationForm},
		"by":          {(*duration)(&r.by), durationForm},

		"kind":         {&r.fault.Kind, `the name of a fault, such as "throttle"`},
		"operation":    {&r.fault.Operation, "a string"},
		"table":        {&r.fault.Table, "a string"},
		"count":        {(*positive)(&r.fault.Count), "a positive whole number"},
		"anyAccessKey": {&r.fault.AnyAccessKey, "true or false"},
	}
	allowed := slices.Concat(rt.required, rt.optional, []string{"accessKeyId"})
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if !slices.Contains(allowed, name) {
			return r, badRequest("unknown field %.80q: this route takes %s", name, strings.Join(allowed, ", "))
		}
		if json.Unmarshal(fields[name], targets[name].value) != nil {
			return r, badRequest("%s must be %s, not %.80s", name, targets[name].form, fields[name])
		}
	}
	for _, name := range rt.required {
		if fields[name] == nil || string(fields[name]) == "null" {
			return r, badRequest("%s is required: %s", name, targets[name].form)
		}
	}
	return r, nil
}

// duration is a time.Duration that is a string in JSON.
type duration time.Duration

func (d *duration) UnmarshalText(text []byte) error {
	parsed, err := time.ParseDuration(days.Expand(string(text)))
	*d = duration(parsed)
	return err
}
