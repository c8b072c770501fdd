package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/storage/seal"
)

// runningSettings returns the settings of a node that was started with some arguments.
func runningSettings(t *testing.T, arguments ...string) *serveSettings {
	t.Helper()
	s, cmd := new(serveSettings), new(cobra.Command)
	s.flags(cmd)
	acceptDays(cmd)
	if err := cmd.ParseFlags(arguments); err != nil {
		t.Fatal(err)
	}
	s.commandLine = givenFlags(cmd.Flags())
	if _, err := loadSettings(cmd); err != nil {
		t.Fatal(err)
	}
	if err := s.complete(cmd); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestCheckNextStart(t *testing.T) {
	const config = "node-id: a\nregion: eu\ndata-dir: data\ncredentials: credentials\nencryption-key-file: key\nscrub-every: 7d\n" +
		"peer-advertise: 127.0.0.1:7000\ngossip-advertise: 127.0.0.1:7001\n"
	key, newKey := strings.Repeat("1a", 32)+"\n", strings.Repeat("2b", 32)+"\n"
	keys, err := seal.ParseKeys([]byte(key))
	if err != nil {
		t.Fatal(err)
	}
	without := func(line string) string { return strings.Replace(config, line, "", 1) }
	for _, tc := range []struct{ file, text, want string }{
		{"unrelated", "x", ""},
		{"node.yaml", config + "partitions: 8\n", ""},
		{"node.yaml", config + "log-level: overridden\n", ""},
		{"node.yaml", config + "log-format: xml\n", "--log-format"},
		{"node.yaml", config + "partitons: 8\n", `no setting "partitons"`},
		{"node.yaml", config + "seeds: [a,\n", "read the configuration"},
		{"node.yaml", config + "wal-mb: 1\n", "--wal-mb"},
		{"node.yaml", config + "audit-log-mb: -1\n", "--audit-log-mb"},
		{"node.yaml", config + "api-tls-cert: none.pem\napi-tls-key: none.pem\n", "none.pem"},
		{"node.yaml", config + "function: [f=http://127.0.0.1:1]\nfunction-headers: [f=none]\n", "--function-headers"},
		{"node.yaml", config + "object-store: /mnt/objects\n", "--object-store"},
		{"node.yaml", config + "object-store: s3://bucket\n", ""},
		{"node.yaml", config + "audit-log: audit.json\n", ""},
		{"node.yaml", config + "audit-log: none/audit.json\n", "audit log"},
		{"node.yaml", config + "audit-log: .\n", "audit log"},
		{"node.yaml", config + "no-bootstrap: true\n", "--seeds"},
		{"node.yaml", config + "api-listen: 8000\n", "missing port"},
		{"node.yaml", config + "warehouse: [nothing]\n", "--warehouse"},
		{"node.yaml", config + "kinesis-region: eu\n", "--kinesis-endpoint"},
		{"node.yaml", without("node-id: a\n") + "node-id: b\n", "belongs to node a"},
		{"node.yaml", config + "account-id: '111122223333'\n", "account ID 000000000000"},
		{"node.yaml", config + "account-id-aliases: ['111122223333']\n", ""},
		{"node.yaml", without("encryption-key-file: key\n"), "lacks the key"},
		{"node.yaml", without("encryption-key-file: key\n") + "encryption-key-command: exit 1\n", ""},
		{"node.yaml", strings.Replace(without("encryption-key-file: key\n"), "data-dir: data", "data-dir: data2", 1), ""},
		{"node.yaml", without("credentials: credentials\n") + "credentials: " + os.DevNull + "\n", ""},
		{"node.yaml", "", "no such file"},
		{"credentials", `{"Users": {},}`, "credentials file"},
		{"credentials", "", "no such file"},
		{"key", newKey + key, ""},
		{"key", newKey, "lacks the key"},
		{"key", "short\n", "--encryption-key-file"},
	} {
		t.Chdir(t.TempDir())
		write := func(name, text string) {
			if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		write("node.yaml", config)
		write("credentials", "[app]\naws_access_key_id = a\naws_secret_access_key = b\n")
		write("key", key)
		s := runningSettings(t, "--config", "node.yaml", "--log-level", "warn")
		if write(tc.file, tc.text); tc.text == "" {
			if err := os.Remove(tc.file); err != nil {
				t.Fatal(err)
			}
		}
		if err := s.checkNextStart(keys[0].ID()); (err == nil) != (tc.want == "") || !strings.Contains(fmt.Sprint(err), tc.want) {
			t.Errorf("%s with %q: %v, want %q", tc.file, tc.text, err, tc.want)
		}
		if made, _ := filepath.Glob("[ad]*"); len(made) > 0 {
			t.Errorf("the check has created %v", made)
		}
		if tc.file == "unrelated" && !strings.Contains(fmt.Sprint(s.checkNextStart("")), "is not encrypted") {
			t.Error("a key is accepted for a data directory that is not encrypted")
		}
	}
}

// A flag that cannot parse its own text would make every node that has it unsafe to stop.
func TestEveryFlagSurvivesTheCommandLine(t *testing.T) {
	emptyFile := filepath.Join(t.TempDir(), "empty")
	if err := os.WriteFile(emptyFile, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	arguments := []string{"--compare-every=2d", "--partition-bytes=20GiB", "--seeds=a:1,b:1", "--function=f=http://a/?b,c", "--function=g=http://a"}
	serveCommand(nil).Flags().VisitAll(func(f *pflag.Flag) {
		value := f.DefValue
		if refuseEmpty(f, value) != nil {
			value = emptyFile
		}
		if _, isList := f.Value.(pflag.SliceValue); !isList {
			arguments = append([]string{"--" + f.Name + "=" + value}, arguments...)
		}
	})
	s := runningSettings(t, arguments...)
	next, err := s.nextSettings()
	if err != nil {
		t.Fatal(err)
	}
	if next.commandLine = s.commandLine; fmt.Sprintf("%+v", next) != fmt.Sprintf("%+v", s) {
		t.Errorf("got %+v, want %+v", next, s)
	}
}
