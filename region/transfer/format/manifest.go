package format

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"path"
	"time"
)

// Names in the folder of an export.
const (
	SummaryName         = "manifest-summary.json"
	SummaryChecksumName = "manifest-summary.checksum"
	FilesName           = "manifest-files.json"
	FilesChecksumName   = "manifest-files.checksum"
	SummaryMD5Name      = "manifest-summary.md5"
	FilesMD5Name        = "manifest-files.md5"
	StartedName         = "_started"
)

// IncrementalExport is the Summary.ExportType of an incremental export.
const IncrementalExport = "INCREMENTAL_EXPORT"

// ExportDir returns the folder of an export's manifests, without a trailing slash.
func ExportDir(prefix, exportID string) string { return path.Join(prefix, "AWSDynamoDB", exportID) }

// DataDir returns the folder of an export's data files. Incremental exports share one.
func DataDir(prefix, exportID string, incremental bool) string {
	if incremental {
		exportID = ""
	}
	return path.Join(ExportDir(prefix, exportID), "data")
}

// Timestamp formats a time as manifests do.
func Timestamp(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

// Summary is the content of manifest-summary.json. Times are formatted by Timestamp.
type Summary struct {
	Version            string  `json:"version"`
	ExportArn          string  `json:"exportArn"`
	StartTime          string  `json:"startTime"`
	EndTime            string  `json:"endTime"`
	TableArn           string  `json:"tableArn"`
	TableID            string  `json:"tableId"`
	ExportTime         string  `json:"exportTime,omitempty"`
	ExportFromTime     string  `json:"exportFromTime,omitempty"`
	ExportToTime       string  `json:"exportToTime,omitempty"`
	S3Bucket           string  `json:"s3Bucket"`
	S3Prefix           *string `json:"s3Prefix"`
	S3SseAlgorithm     string  `json:"s3SseAlgorithm"`
	S3SseKmsKeyID      *string `json:"s3SseKmsKeyId"`
	ManifestFilesS3Key string  `json:"manifestFilesS3Key"`
	BilledSizeBytes    int64   `json:"billedSizeBytes"`
	ItemCount          int64   `json:"itemCount"`
	OutputFormat       Format  `json:"outputFormat"`
	OutputView         string  `json:"outputView,omitempty"`
	ExportType         string  `json:"exportType,omitempty"`
}

// Encode returns the file's content, with the Version that belongs to ExportType.
func (s Summary) Encode() []byte {
	s.Version = "2020-06-30"
	if s.ExportType == IncrementalExport {
		s.Version = "2023-08-01"
	}
	text, _ := json.Marshal(s) // strings and integers cannot fail
	return text
}

// ParseSummary reads manifest-summary.json.
func ParseSummary(text []byte) (Summary, error) {
	var s Summary
	if err := json.Unmarshal(text, &s); err != nil {
		return s, fmt.Errorf("%s: %w", SummaryName, err)
	}
	if s.OutputFormat != JSON && s.OutputFormat != Ion {
		return s, fmt.Errorf("%s: unknown outputFormat %q", SummaryName, s.OutputFormat)
	}
	return s, nil
}

// DataFile is a line of manifest-files.json.
type DataFile struct {
	ItemCount int64 `json:"itemCount"`
	// MD5Checksum is the digest of the compressed file, in base64.
	MD5Checksum   string `json:"md5Checksum"`
	ETag          string `json:"etag"`
	DataFileS3Key string `json:"dataFileS3Key"`
}

// EncodeFiles returns the content of manifest-files.json.
func EncodeFiles(files []DataFile) []byte {
	var text []byte
	for _, f := range files {
		line, _ := json.Marshal(f) // strings and integers cannot fail
		text = append(append(text, line...), '\n')
	}
	return text
}

// ParseFiles reads manifest-files.json.
func ParseFiles(text []byte) ([]DataFile, error) {
	var files []DataFile
	for decoder := json.NewDecoder(bytes.NewReader(text)); ; {
		var f DataFile
		switch err := decoder.Decode(&f); {
		case err == io.EOF:
			return files, nil
		case err != nil:
			return nil, fmt.Errorf("%s: entry %d: %w", FilesName, len(files)+1, err)
		case f.DataFileS3Key == "":
			return nil, fmt.Errorf("%s: entry %d has no dataFileS3Key", FilesName, len(files)+1)
		}
		files = append(files, f)
	}
}

// Checksum returns the content of a manifest's checksum file.
func Checksum(manifest []byte) []byte {
	sum := md5.Sum(manifest)
	return hex.AppendEncode(nil, sum[:])
}

// MD5 returns the content of a manifest's .md5 file.
func MD5(manifest []byte) []byte {
	sum := md5.Sum(manifest)
	return base64.StdEncoding.AppendEncode(nil, sum[:])
}

// IsManifest reports whether an object key names a file of an export that holds no items.
func IsManifest(key string) bool {
	switch path.Base(key) {
	case SummaryName, SummaryChecksumName, FilesName, FilesChecksumName, StartedName, SummaryMD5Name, FilesMD5Name:
		return true
	}
	return false
}
