package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/region/process"
)

func TestLocalOptions(t *testing.T) {
	for typed, want := range map[string]string{
		"dev":                                  "dev",
		"dev --port 9000 --in-memory":          "dev --port 9000 --in-memory",
		"dev -h":                               "dev -h",
		"status -x":                            "status -x",
		"dev -sharedDb -inMemory":              "dev --in-memory --local",
		"dev -port 8001 -dbPath ./data":        "dev --port=8001 --data=./data --local",
		"dev -port=8001":                       "dev --port=8001 --local",
		"dev -jar DynamoDBLocal.jar":           "dev --local",
		"dev -jar DynamoDBLocal.jar --port 80": "dev --port 80 --local",
		"dev -Djava.library.path=./DynamoDBLocal_lib -Xmx1g -jar DynamoDBLocal.jar -sharedDb": "dev --local",
		"dev -cors * -delayTransientStatuses -disableTelemetry":                               "dev --cors=* --delay-transient-statuses --local",
		"dev -cors dev.go local.go -port 1 -optimizeDbBeforeStartup":                          "dev --cors=* --port=1 --local",
		"dev -cors a.example,b.example":                                                       "dev --cors=a.example,b.example --local",
		"dev --cors dev.go local.go":                                                          "dev --cors *",

		"dev --sharedDb --inMemory":                    "dev --in-memory --local",
		"dev --dbPath ./data --cors * --port 1":        "dev --data=./data --cors * --port 1 --local",
		"dev --dbPath=./data --delayTransientStatuses": "dev --data=./data --delay-transient-statuses --local",
		"dev --help":                          "dev --help",
		"dev -jar DynamoDBLocal.jar -version": "version",
		"dev --version":                       "version",
		"dev -server -ea:com.example... -verbose:gc -XX:+UseG1GC -javaagent:a.jar=b -jar x.jar": "dev --local",
		"dev --enable-native-access=ALL-UNNAMED --enable-preview -jar x.jar -inMemory":          "dev --in-memory --local",
		"dev --add-opens java.base/java.lang=ALL-UNNAMED -cp a:b -jar x.jar":                    "dev --local",
		"dev --listen :: -server -inMemory -jar x.jar":                                          "dev --listen :: --in-memory --local",
	} {
		got, err := asTyped(strings.Fields("roundtable " + typed))
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s: %q, %v; want %s", typed, got, err, want)
		}
	}
	for _, typed := range []string{"dev -prot 8000", "dev -port", "dev -dbPath", "dev --dbPath", "dev -server", "dev -jar x.jar -server", "dev -sever -jar x.jar"} {
		if got, err := asTyped(strings.Fields("roundtable " + typed)); err == nil {
			t.Errorf("%s is taken for %q", typed, got)
		}
	}
	got, err := asTyped(strings.Fields("/usr/bin/java -Djava.library.path=./DynamoDBLocal_lib -jar DynamoDBLocal.jar -inMemory"))
	if err != nil || strings.Join(got, " ") != "dev --in-memory --local" {
		t.Errorf("as java: %q, %v", got, err)
	}
}

func TestCommandMayRepeatJava(t *testing.T) {
	got, err := asTyped(strings.Fields("java java -jar DynamoDBLocal.jar -inMemory"))
	if err != nil || strings.Join(got, " ") != "dev --in-memory --local" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestDelayTransientStatuses(t *testing.T) {
	for _, tt := range []struct {
		settings devSettings
		prompt   bool
		delay    time.Duration
	}{
		{devSettings{}, true, 0},
		{devSettings{local: true}, true, 0},
		{devSettings{delay: true}, false, transientIndexDelay},
		{devSettings{delay: true, local: true}, true, transientIndexDelay},
	} {
		var c process.Config
		if tt.settings.configure(&c); c.Prompt != tt.prompt || c.IndexDelay != tt.delay {
			t.Errorf("delay %t, local %t: Prompt = %t, IndexDelay = %v", tt.settings.delay, tt.settings.local, c.Prompt, c.IndexDelay)
		}
	}
}

func TestLocalDataIsRefused(t *testing.T) {
	for file, refused := range map[string]bool{
		"shared-local-instance.db": true, "AKID_us-east-1.db": true, "any_localhost.db": true,
		"node.json": false, "orders.db": false, "_.db": false,
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, file), []byte("SQLite format 3\x00…"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := refuseLocalData(dir); (err != nil) != refused || refused && !strings.Contains(err.Error(), file) {
			t.Errorf("%s: %v", file, err)
		}
	}
	other := t.TempDir()
	if err := os.WriteFile(filepath.Join(other, "orders_old.db"), []byte("something else of ours"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{other, filepath.Join(other, "none")} {
		if err := refuseLocalData(dir); err != nil {
			t.Error(err)
		}
	}
}

func TestDevListens(t *testing.T) {
	for listen, want := range map[string]string{
		"127.0.0.1": "127.0.0.1:8000", "0.0.0.0": "0.0.0.0:8000", "::": "[::]:8000", "[::1]": "[::1]:8000",
		"localhost": "localhost:8000", "0.0.0.0:9000": "", ":9000": "",
	} {
		s := devSettings{listen: listen, port: 8000}
		if got, err := s.address(); got != want || (err == nil) != (want != "") {
			t.Errorf("--listen %s: %q, %v", listen, got, err)
		}
	}
}

// Each verb has a page of its own, made of its flags.
func TestManual(t *testing.T) {
	dir := t.TempDir()
	cmd := root(nil)
	cmd.SetArgs([]string{"man", dir})
	if err := cmd.ExecuteContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, verb := range []string{"dev", "serve", "status", "bench"} {
		name := "roundtable-" + verb + ".1"
		if !slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() == name }) {
			t.Errorf("there is no page %s", name)
		}
	}
	page, err := os.ReadFile(filepath.Join(dir, "roundtable-bench.1"))
	if err != nil {
		t.Fatal(err)
	}
	for _, words := range []string{"item-bytes", "<case>", "p99*"} {
		if !strings.Contains(strings.ReplaceAll(string(page), `\`, ""), words) {
			t.Errorf("the page of bench lacks %q", words)
		}
	}
}

func TestHostNamedLikeAFolderIsNoStar(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, c := range []struct {
		folder string
		star   bool
	}{{".git", false}, {"frontend", true}, {"backend", false}} {
		if err := os.Mkdir(c.folder, 0o700); err != nil {
			t.Fatal(err)
		}
		if got := isExpandedStar([]string{"frontend"}); got != c.star {
			t.Errorf("after creating %s: got %v, want %v", c.folder, got, c.star)
		}
	}
}
