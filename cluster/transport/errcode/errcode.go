// Package errcode names the errors that another process acts on. A code is tested with errors.Is, and
// travels beside the error's message: at the end of a transport error,
// in the details of a gRPC status, or in an HTTP header. Codes are never stored or replicated.
package errcode

import (
	"errors"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Code identifies an error. Its value is part of the wire format. The empty Code means none.
type Code string

const (
	// NodeRemoved says that the receiver's disk no longer belongs to its region.
	NodeRemoved Code = "NODE_REMOVED"
	// DiskReplaced says that another disk has taken its place. It also matches NodeRemoved.
	DiskReplaced Code = "DISK_REPLACED"
	// DuplicateNode says that another process is running from a copy of the receiver's disk.
	DuplicateNode Code = "DUPLICATE_NODE"
	// UnknownMethod says that the other node's release lacks a transport method.
	UnknownMethod Code = "UNKNOWN_METHOD"
	// SplitPeersMoving says that a split can be repeated once its partition has moved.
	SplitPeersMoving Code = "SPLIT_PEERS_MOVING"
	// CountPending says that a peer serves a backup, backfill or move once it has counted its items.
	CountPending Code = "COUNT_PENDING"
	// CountMismatch says that a peer's items do not match their counts, and that its repair is blocked.
	CountMismatch Code = "COUNT_MISMATCH"
	// NoMemory says that a healthy node has refused a request for lack of memory.
	NoMemory Code = "NO_MEMORY"
	// Overloaded says that a partition's leader has refused a command because it cannot keep up.
	Overloaded Code = "OVERLOADED"
)

// Header carries the code of a failed HTTP request.
const Header = "Roundtable-Error-Code"

// domain marks our details in a gRPC status.
const domain = "roundtable"

func (c Code) Error() string { return strings.ToLower(strings.ReplaceAll(string(c), "_", " ")) }

// Is makes a specific code match the general one.
func (c Code) Is(target error) bool { return c == DiskReplaced && target == NodeRemoved }

// Wrap adds the code to err, and keeps its message and chain. It returns nil for nil.
func (c Code) Wrap(err error) error {
	if c == "" || err == nil {
		return err
	}
	return &coded{err, c}
}

type coded struct {
	error
	code Code
}

func (e *coded) Unwrap() []error { return []error{e.code, e.error} }

// Of returns the first code in err's chain.
func Of(err error) Code {
	c, _ := errors.AsType[Code](err)
	return c
}

// Status returns a gRPC error with err's message and code.
func Status(grpcCode codes.Code, err error) error {
	s := status.New(grpcCode, err.Error())
	if c := Of(err); c != "" {
		if detailed, err := s.WithDetails(&errdetails.ErrorInfo{Domain: domain, Reason: string(c)}); err == nil {
			s = detailed
		}
	}
	return s.Err()
}

// OfStatus returns the code in a gRPC error that Status made.
func OfStatus(err error) Code {
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok && info.Domain == domain {
			return Code(info.Reason)
		}
	}
	return ""
}
