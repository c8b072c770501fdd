package operations

import "testing"

func TestBaseURL(t *testing.T) {
	for endpoint, want := range map[string]string{
		"127.0.0.1:8080": "http://127.0.0.1:8080", "https://[::1]:8080/": "https://[::1]:8080", ":8080": "http://:8080",
		"": "", "/": "", ":": "", "http://": "", "https:///": "", "http:///status": "", "http://user@": "", "http://?a": "", "http://[": "",
	} {
		if got, err := baseURL(endpoint); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q, %v; want %q", endpoint, got, err, want)
		}
	}
}
