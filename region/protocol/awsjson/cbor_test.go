package awsjson

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/fxamacker/cbor/v2"
)

// cborRequests maps CBOR in hex to its JSON, or to the name of the exception.
var cborRequests = map[string]string{
	"":                           `{}`,
	"bf61619f0120f5f6ffff":       `{"a":[1,-1,true,null]}`,
	"a16161c11a514b67b0":         `{"a":1363896240}`,
	"a16161c1fb41d452d9ec200000": `{"a":1363896240.5}`,
	"a16161f93e00":               `{"a":1.5}`,
	"a161617f61626163ff":         `{"a":"bc"}`,
	"a16161420102":               `{"a":"AQI="}`,

	"a161":                          "SerializationException", // truncated
	"a000":                          "SerializationException", // trailing data
	"a10101":                        "SerializationException", // a key that is not text
	"a2616101616102":                "SerializationException", // a duplicate key
	"a1616161ff":                    "SerializationException", // invalid UTF-8
	"a16161f97e00":                  "SerializationException", // NaN
	"a16161c16161":                  "SerializationException", // text as a timestamp
	"a16161c24101":                  "SerializationException", // a big number
	"a16161d86301":                  "SerializationException", // an unknown tag
	"9bffffffffffffffff":            "SerializationException", // a length beyond the body
	strings.Repeat("81", 99) + "00": "SerializationException",
	strings.Repeat("c6", 99) + "00": "SerializationException",
}

func TestCBORRequests(t *testing.T) {
	for encoded, want := range cborRequests {
		body, _ := hex.DecodeString(encoded)
		got, err := cborToJSON(body)
		if err != nil {
			got = []byte(ExceptionOf(err).Name)
		}
		if string(got) != want {
			t.Errorf("%s: got %s (%v), want %s", encoded, got, err, want)
		}
	}
	large, _ := cbor.Marshal(map[string]string{"a": strings.Repeat("a", maxCBORBody)})
	if _, err := cborToJSON(large); err == nil || !strings.Contains(err.Error(), "exceeds the limit") {
		t.Errorf("a large request: %v", err)
	}
}

// The SDK's model says which members are timestamps and integers.
func TestCBORTypesFollowTheModel(t *testing.T) {
	var check func(member string, shape reflect.Type)
	check = func(member string, shape reflect.Type) {
		got := reflect.TypeOf(cborValue(member, 1.0))
		switch kind := shape.Kind(); {
		case shape == reflect.TypeFor[time.Time]():
			if got != reflect.TypeFor[cbor.Tag]() {
				t.Errorf("the timestamp %s is encoded as %s", member, got)
			}
		case kind == reflect.Pointer, kind == reflect.Slice, kind == reflect.Map:
			check(member, shape.Elem())
		case kind == reflect.Struct:
			for field := range shape.Fields() {
				if field.IsExported() && field.Name != resultMetadata {
					check(field.Name, field.Type)
				}
			}
		case kind != reflect.String && kind != reflect.Bool && kind != got.Kind():
			t.Errorf("%s is a %s, and is encoded as %s", member, kind, got)
		}
	}
	for _, output := range []any{
		cloudwatch.ListMetricsOutput{}, cloudwatch.GetMetricDataOutput{}, cloudwatch.GetMetricStatisticsOutput{},
		cloudwatch.GetInsightRuleReportOutput{}, cloudwatch.DescribeInsightRulesOutput{},
	} {
		check("", reflect.TypeOf(output))
	}
}

func TestCBORResponses(t *testing.T) {
	for response, want := range map[string]string{
		`{"Values":[2]}`:               `{"Values": [2.0_3]}`,
		`{"Timestamps":[60.500]}`:      `{"Timestamps": [1(60.5_3)]}`,
		`{"ApproximateUniqueCount":2}`: `{"ApproximateUniqueCount": 2}`,
	} {
		diagnoser, _ := cbor.DiagOptions{FloatPrecisionIndicator: true}.DiagMode()
		if got, err := diagnoser.Diagnose(jsonToCBOR([]byte(response))); got != want {
			t.Errorf("%s: got %s (%v), want %s", response, got, err, want)
		}
	}
}

func FuzzCBOR(f *testing.F) {
	for encoded := range cborRequests {
		body, _ := hex.DecodeString(encoded)
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		text, err := cborToJSON(body)
		if err != nil {
			if x := ExceptionOf(err); x.Status != 400 {
				t.Fatalf("the caller's mistake is reported as %v", x)
			}
			return
		}
		if !json.Valid(text) {
			t.Fatalf("invalid JSON %q", text)
		}
		_ = Unmarshal(text, new(cloudwatch.GetMetricDataInput)) // it must not panic
		if err := cbor.Wellformed(jsonToCBOR(bytes.Clone(text))); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
	})
}
