package destinations

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode/utf8"
)

// copyCommand has the parameters that the stand-in implements. It refuses all others.
var copyCommand = regexp.MustCompile(`^COPY (\S+) \(([^)]+)\) FROM '([^']+)' IAM_ROLE '` + standInRole + `'(?: REGION 'us-east-1')? ` +
	`MANIFEST FORMAT AS CSV GZIP NULL AS '(\w+)' COMPUPDATE OFF STATUPDATE OFF$`)

// translateCopy turns a COPY into an INSERT of what the staged files contain, by the rules of the
// Redshift Developer Guide's "COPY parameter reference".
func (s *standIn) translateCopy(sql string) (insert string, count int, _ error) {
	parts := copyCommand.FindStringSubmatch(sql)
	if parts == nil {
		return "", 0, errors.New("unsupported COPY")
	}
	table, columns, null := parts[1], strings.Split(parts[2], ", "), parts[4]
	records, err := s.readManifest(parts[3])
	if err != nil {
		return "", 0, err
	}
	s.mu.Lock()
	types := s.types[table]
	s.mu.Unlock()
	var rows []string
	for _, fields := range records {
		if len(fields) != len(columns) {
			return "", 0, fmt.Errorf("a record has %d fields for %d columns", len(fields), len(columns))
		}
		if line := strings.Join(fields, ","); len(line)+strings.Count(line, "|") > 4<<20 {
			return "", 0, errors.New("a row exceeds 4 MB")
		}
		for i, field := range fields {
			if fields[i], err = convertField(field, types[columns[i]], null); err != nil {
				return "", 0, fmt.Errorf("column %s: %w", columns[i], err)
			}
		}
		rows = append(rows, "("+strings.Join(fields, ", ")+")")
	}
	if len(rows) == 0 {
		return "SELECT", 0, nil
	}
	return "INSERT INTO " + table + " (" + parts[2] + ") VALUES " + strings.Join(rows, ", "), len(rows), nil
}

func (s *standIn) readManifest(url string) (records [][]string, _ error) {
	var manifest struct {
		Entries []struct {
			URL       string
			Mandatory bool
		}
	}
	if err := json.Unmarshal(s.bucket.get(url), &manifest); err != nil {
		return nil, fmt.Errorf("the manifest is missing or invalid: %w", err)
	}
	for _, entry := range manifest.Entries {
		data := s.bucket.get(entry.URL)
		if data == nil && !entry.Mandatory {
			continue
		}
		unzipped, err := gzip.NewReader(bytes.NewReader(data))
		if err == nil {
			data, err = io.ReadAll(unzipped)
		}
		if err != nil {
			return nil, fmt.Errorf("%s is missing or invalid: %w", entry.URL, err)
		}
		some, err := parseCSV(string(data))
		if err != nil {
			return nil, err
		}
		records = append(records, some...)
	}
	return records, nil
}

// csvField is a field and the delimiter after it. White space around quotes is ignored.
var csvField = regexp.MustCompile(`^(?: *"((?:[^"]+|"")*)" *|([^",\r\n]*))(,|\r?\n)`)

// parseCSV differs from encoding/csv, which drops carriage returns in quotes.
func parseCSV(text string) (records [][]string, _ error) {
	if strings.Contains(text, "\x00") {
		return nil, errors.New("NUL ends a record")
	}
	var fields []string
	for text != "" {
		m := csvField.FindStringSubmatch(text)
		if m == nil {
			return nil, errors.New("invalid quote formatting for CSV")
		}
		text, fields = text[len(m[0]):], append(fields, strings.ReplaceAll(m[1], `""`, `"`)+m[2])
		if m[3] != "," {
			records, fields = append(records, fields), nil
		}
	}
	if fields != nil {
		return nil, errors.New("the last record is incomplete")
	}
	return records, nil
}

var decimal = regexp.MustCompile(`^(-?\d{1,28}(?:\.\d{1,10})?)(\d*)$`)

// convertField returns the SQL for a field's value in a column of a type.
func convertField(field, columnType, null string) (string, error) {
	name, size, _ := strings.Cut(columnType, "(")
	limit := 1 << 20 // of SUPER in a text format
	_, _ = fmt.Sscan(strings.TrimSuffix(size, ")"), &limit)
	invalid := func(r rune) bool { return r >= 0xFDD0 && r <= 0xFDEF || r == 0xFFFE || r == 0xFFFF }
	switch isText := name == "VARCHAR" || name == "CHAR"; {
	case field == null || !isText && strings.TrimSpace(field) == "":
		return "NULL", nil
	case !utf8.ValidString(field) || strings.ContainsFunc(field, invalid):
		return "", errors.New("invalid UTF-8 character")
	case name == "VARBYTE" && len(field) <= 2*limit:
		return "decode(" + literal(field) + ", 'hex')", nil
	case name == "DECIMAL":
		if m := decimal.FindStringSubmatch(field); m != nil && (m[2] == "" || strings.Contains(field, ".")) {
			return m[1], nil // COPY truncates
		}
	case name == "SUPER" && len(field) <= limit && longestString(field) <= 65535, isText && len(field) <= limit, name == "BOOLEAN":
		return literal(field), nil
	}
	return "", fmt.Errorf("the value does not fit %q", columnType)
}

func longestString(document string) (longest int) {
	for tokens := json.NewDecoder(strings.NewReader(document)); ; {
		token, err := tokens.Token()
		if err != nil {
			return longest
		}
		text, _ := token.(string)
		longest = max(longest, len(text))
	}
}

// memoryBucket serves S3's PutObject, DeleteObject and ListObjectsV2 for one bucket.
type memoryBucket struct {
	url     string
	mu      sync.Mutex
	objects map[string][]byte
}

func startBucket(t *testing.T) *memoryBucket {
	b := &memoryBucket{objects: map[string][]byte{}}
	server := httptest.NewServer(b)
	t.Cleanup(server.Close)
	b.url = server.URL
	return b
}

func (b *memoryBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	bucket, key, _ := strings.Cut(r.URL.Path[1:], "/")
	body, err := io.ReadAll(r.Body)
	switch {
	case err != nil:
	case bucket != standInBucket:
		http.Error(w, "<Error><Code>NoSuchBucket</Code></Error>", http.StatusNotFound)
	case r.Method == http.MethodPut:
		b.set(key, body)
	case r.Method == http.MethodDelete:
		b.set(key, nil)
	default:
		fmt.Fprint(w, "<ListBucketResult>")
		for _, key := range b.keys() {
			if q := r.URL.Query(); strings.HasPrefix(key, q.Get("prefix")) && key > q.Get("start-after") {
				fmt.Fprintf(w, "<Contents><Key>%s</Key><LastModified>%s</LastModified></Contents>", key, time.Now().UTC().Format(time.RFC3339))
			}
		}
		fmt.Fprint(w, "</ListBucketResult>")
	}
}

// set deletes the object if data is nil.
func (b *memoryBucket) set(key string, data []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.objects[key] = data; data == nil {
		delete(b.objects, key)
	}
}

func (b *memoryBucket) get(url string) []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.objects[strings.TrimPrefix(url, "s3://"+standInBucket+"/")]
}

func (b *memoryBucket) keys() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Sorted(maps.Keys(b.objects))
}
