package awsjson

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"
)

// This file translates Smithy's RPC v2 CBOR protocol, which CloudWatch speaks, from and to JSON,
// so that operations, authorization and the audit log know only one protocol.

const (
	contentTypeCBOR = "application/cbor"
	protocolCBOR    = "rpc-v2-cbor"

	// maxCBORBody bounds the memory of a decoded request, which takes up to 64 bytes for each of
	// its bytes. It fits 500 queries with the longest table and index names.
	maxCBORBody = 512 << 10
	// maxCBORDepth is well above the seven levels of GetMetricData.
	maxCBORDepth = 16
	// epochTag marks a number as seconds since the epoch.
	epochTag = 1
)

// cborTarget returns the target in a path such as /service/GraniteServiceVersion20100801/operation/ListMetrics,
// or "". The protocol allows a path prefix, and a namespace before the service.
func cborTarget(path string) string {
	_, rest, _ := strings.Cut(path, "/service/")
	service, operation, _ := strings.Cut(rest, "/operation/")
	if strings.TrimPrefix(service, "com.amazonaws.cloudwatch.")+"." != CloudWatchPrefix {
		return ""
	}
	return CloudWatchPrefix + operation
}

var cborDecoder = sync.OnceValue(func() cbor.DecMode {
	mode, err := cbor.DecOptions{
		MaxNestedLevels:      maxCBORDepth,
		DupMapKey:            cbor.DupMapKeyEnforcedAPF,
		DefaultMapType:       reflect.TypeFor[map[string]any](),
		NaN:                  cbor.NaNDecodeForbidden,
		Inf:                  cbor.InfDecodeForbidden,
		UnrecognizedTagToAny: cbor.UnrecognizedTagNumAndContentToAny,
	}.DecMode()
	if err != nil {
		panic(err) // the options are valid
	}
	return mode
})

// cborToJSON translates a request. An empty body is a request without members.
func cborToJSON(body []byte) ([]byte, error) {
	if len(body) == 0 {
		return []byte("{}"), nil
	}
	if len(body) > maxCBORBody {
		return nil, Validationf("The request has %d bytes, which exceeds the limit of %d", len(body), maxCBORBody)
	}
	var request any
	if err := cborDecoder().Unmarshal(body, &request); err != nil {
		return nil, Serializationf("The request is not valid CBOR: %v", err)
	}
	request, err := jsonValue(request)
	if err != nil {
		return nil, err
	}
	return json.Marshal(request)
}

// jsonValue replaces the timestamps in a decoded CBOR value with seconds, in place.
func jsonValue(value any) (_ any, err error) {
	switch v := value.(type) {
	case nil, bool, string, []byte, int64, uint64, float64:
	case time.Time:
		return float64(v.Unix()) + float64(v.Nanosecond())/1e9, nil
	case []any:
		for i := range v {
			if v[i], err = jsonValue(v[i]); err != nil {
				return nil, err
			}
		}
	case map[string]any:
		for name := range v {
			if v[name], err = jsonValue(v[name]); err != nil {
				return nil, err
			}
		}
	default:
		return nil, Serializationf("The request has an unsupported CBOR tag, simple value or big number")
	}
	return value, nil
}

// jsonToCBOR translates a response that this process wrote. It reuses the memory of body.
func jsonToCBOR(body []byte) []byte {
	var response any
	if err := json.Unmarshal(body, &response); err != nil {
		panic(fmt.Sprintf("awsjson: invalid response: %v", err))
	}
	encoded, err := cbor.Marshal(cborValue("", response))
	if err != nil {
		panic(fmt.Sprintf("awsjson: invalid response: %v", err))
	}
	return append(body[:0], encoded...)
}

// cborValue gives the numbers in a decoded JSON value their types, in place. JSON does not tell
// them apart, but in CloudWatch's responses the member's name does. The default is a double.
func cborValue(member string, value any) any {
	switch v := value.(type) {
	case float64:
		switch member {
		case "Timestamp", "Timestamps":
			return cbor.Tag{Number: epochTag, Content: v}
		case "ApproximateUniqueCount":
			return int64(v)
		}
	case []any:
		for i := range v {
			v[i] = cborValue(member, v[i])
		}
	case map[string]any:
		for name := range v {
			v[name] = cborValue(name, v[name])
		}
	}
	return value
}

// encodeBody translates a JSON response to the request's content type, and sets the header that
// goes with it.
func encodeBody(header http.Header, contentType string, body []byte) []byte {
	if contentType != contentTypeCBOR {
		return body
	}
	header.Set("Smithy-Protocol", protocolCBOR)
	exposeHeader(header, "smithy-protocol")
	return jsonToCBOR(body)
}

// exposeHeader lets a browser's script read one more header of a cross-origin response.
func exposeHeader(header http.Header, name string) {
	if header.Get("Access-Control-Expose-Headers") != "" {
		header.Add("Access-Control-Expose-Headers", name)
	}
}
