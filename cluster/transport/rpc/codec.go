package rpc

import (
	"bytes"
	"encoding/json"
	"errors"
)

// None is a request or response without a body. A body that arrives is ignored.
type None struct{}

// Padded is a request or response whose JSON is followed by spaces, up to a size.
type Padded interface{ PaddedSize() int }

func encode(v any) ([]byte, error) {
	switch v := v.(type) {
	case None:
		return nil, nil
	case []byte:
		return v, nil
	}
	body, err := json.Marshal(v)
	if p, ok := v.(Padded); ok && err == nil {
		body = append(body, bytes.Repeat([]byte(" "), max(0, p.PaddedSize()-len(body)))...)
	}
	return body, err
}

func decode[T any](body []byte) (v T, err error) {
	switch p := any(&v).(type) {
	case *None:
	case *[]byte:
		*p = body
	default:
		err = json.Unmarshal(body, p)
	}
	return v, err
}

func decodeResponse[T any](body []byte, err error) (zero T, _ error) {
	if err != nil {
		return zero, err
	}
	v, err := decode[T](body)
	if err != nil {
		return zero, malformedError{err}
	}
	return v, nil
}

type malformedError struct{ error }

func (e malformedError) Unwrap() error { return e.error }

// IsMalformed reports whether a call failed because its response could not be decoded.
func IsMalformed(err error) bool { return errors.As(err, new(malformedError)) }
