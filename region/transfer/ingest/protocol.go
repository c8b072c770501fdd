package ingest

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// pageTokenBytes pads a page token to a length that SDKs accept.
const pageTokenBytes = 56

// PageToken returns the NextToken of a page that ends with an ID.
func PageToken(id string) string {
	return hex.EncodeToString(fmt.Appendf(nil, "%-*s", pageTokenBytes, id))
}

// ParsePageToken is the inverse of PageToken.
func ParsePageToken(token string) (id string, _ error) {
	text, err := hex.DecodeString(token)
	id = strings.TrimRight(string(text), " ")
	if err != nil || len(text) != pageTokenBytes || !validate.IsName(id) {
		return "", awsjson.Validationf("Invalid Request: NextToken is not valid")
	}
	return id, nil
}

// BucketException converts the refusal of a request's bucket. It returns other errors as they are.
func BucketException(err error) error {
	switch {
	case errors.Is(err, objstore.ErrDenied):
		return awsjson.NewException("AccessDeniedException", "%v", err)
	case objstore.Permanent(err):
		return awsjson.Validationf("Invalid Request: %v", err)
	}
	return err
}
