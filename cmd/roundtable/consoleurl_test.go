package main

import (
	"maps"
	"strings"
	"testing"
)

func TestConsoleURLs(t *testing.T) {
	got, err := consoleURLs([]string{"us=http://a:8080, eu=HTTPS://b/console/#/tables", "ap=http://[::1]:1/console", "us=http://a:8080/"})
	want := map[string]string{"us": "http://a:8080", "eu": "https://b", "ap": "http://[::1]:1"}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	for _, bad := range []string{
		"http://a", "=http://a", "us=", "us=a:8080", "us=ftp://a", "us=http://:8080", "us=http://a:65536", "us=http://a/prefix/console/",
		"us=http://a,us=http://b", "us=http://user:secret@a", "us=http://a/?key=secret", "http://user:secret@a/?b=c",
	} {
		if _, err := consoleURLs([]string{bad}); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %v", bad, err)
		}
	}
}
