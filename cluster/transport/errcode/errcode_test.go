package errcode_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/cluster/transport/wire"
	"github.com/roundtabledb/roundtable/storage"
)

func TestCodeCrossesTheWire(t *testing.T) {
	plain := storage.Validationf("any wording")
	for _, code := range []errcode.Code{"", errcode.DiskReplaced, "OF_A_LATER_RELEASE"} {
		sent := fmt.Errorf("%w", code.Wrap(plain))
		encoded := wire.AppendError(nil, sent)
		if !strings.HasPrefix(string(encoded), string(wire.AppendError(nil, plain))) {
			t.Errorf("%q changes the fields that earlier releases read", code)
		}
		got := wire.DecodeError(encoded)
		if errcode.Of(got) != code || got.Error() != plain.Error() || storage.KindOf(got) != storage.Validation {
			t.Errorf("transport: %q arrives as %q: %v", code, errcode.Of(got), got)
		}
		if errors.Is(got, errcode.NodeRemoved) != (code == errcode.DiskReplaced) {
			t.Errorf("%q: wrong match with NodeRemoved", code)
		}
		s := status.Convert(errcode.Status(codes.PermissionDenied, sent))
		if errcode.OfStatus(s.Err()) != code || s.Message() != plain.Error() || s.Code() != codes.PermissionDenied {
			t.Errorf("gRPC: %q arrives as %v", code, s)
		}
	}
}
