package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/storage/textfile"
)

// boundary also matches damaged BEGIN and END lines, so that they are reported.
var boundary = regexp.MustCompile(`[-–—]{2,5}(BEGIN|END) [A-Z0-9 #]*-{0,5}`)

// decodeBlocks returns every block of a PEM file. pem.Decode alone skips damaged blocks.
func decodeBlocks(file []byte) ([]*pem.Block, error) {
	// Some tools write the terminator of a C string.
	if bytes.Contains(file, []byte("-----BEGIN")) {
		if file[0] >= 0xfe {
			return nil, errors.New("the file mixes UTF-16 and UTF-8: save it as UTF-8")
		}
		file = bytes.TrimRight(file, "\x00")
	}
	text, err := textfile.Decode(file)
	if err != nil {
		return nil, err
	}
	var lines []string
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "#") {
			line = ""
		}
		lines = append(lines, line)
	}
	clean := strings.Join(lines, "\n")
	var blocks []*pem.Block
	for pair := range slices.Chunk(boundary.FindAllStringIndex(clean, -1), 2) {
		start, end := pair[0][0], pair[len(pair)-1][1]
		block, _ := pem.Decode([]byte(clean[start:end]))
		if block == nil {
			return nil, fmt.Errorf("line %d: damaged PEM block: check its BEGIN and END lines, line breaks and base64", 1+strings.Count(clean[:start], "\n"))
		}
		blocks = append(blocks, block)
	}
	return blocks, nil
}

func isDER(file []byte) bool {
	var value asn1.RawValue
	rest, err := asn1.Unmarshal(file, &value)
	return err == nil && len(rest) == 0 && value.Tag == asn1.TagSequence
}

// parseCertificates reads all certificates of a PEM or DER file. There is at least one.
func parseCertificates(name string, file []byte) ([]*x509.Certificate, error) {
	if all, err := x509.ParseCertificates(file); err == nil && len(all) > 0 {
		return all, nil
	}
	if isDER(file) {
		return nil, fmt.Errorf("%s is DER but not a certificate: convert PKCS #7 and PKCS #12 files to PEM", name)
	}
	blocks, err := decodeBlocks(file)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	var all []*x509.Certificate
	for i, block := range blocks {
		switch block.Type {
		case "CERTIFICATE":
			c, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				return nil, fmt.Errorf("%s: PEM block %d is damaged: %w", name, i+1, err)
			}
			all = append(all, c)
		case "TRUSTED CERTIFICATE", "X509 CERTIFICATE", "PKCS7":
			return nil, fmt.Errorf("%s: PEM block %d has the unsupported type %s: convert it to CERTIFICATE", name, i+1, block.Type)
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s holds no certificate", name)
	}
	return all, nil
}

// privateKey returns the first private key of a PEM or DER file, as PEM.
func privateKey(file []byte) ([]byte, error) {
	if isDER(file) {
		// PKCS #1, PKCS #8 and SEC 1 start with version 0 or 1.
		var head struct{ Version int }
		if _, err := asn1.Unmarshal(file, &head); err != nil || head.Version > 1 {
			return nil, errors.New("the file is DER but not a plain private key: convert encrypted keys and PKCS #12 files to unencrypted PEM")
		}
		return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: file}), nil
	}
	blocks, err := decodeBlocks(file)
	if err != nil {
		return nil, err
	}
	for _, block := range blocks {
		if strings.Contains(block.Type+block.Headers["Proc-Type"], "ENCRYPTED") {
			return nil, errors.New("the private key is encrypted: remove its passphrase with openssl pkey")
		}
		if strings.HasSuffix(block.Type, "PRIVATE KEY") {
			return pem.EncodeToMemory(block), nil
		}
	}
	return nil, errors.New("the file holds no private key")
}

// parsePair reads a certificate chain and its key. The key's certificate is moved to the front.
func parsePair(f Files, certificate, key []byte) (held, error) {
	chain, err := parseCertificates(f.Certificate, certificate)
	if err != nil {
		return held{}, err
	}
	if key, err = privateKey(key); err != nil {
		return held{}, fmt.Errorf("%s: %w", f.Key, err)
	}
	for i, leaf := range chain {
		var h held
		if h.pair, err = tls.X509KeyPair(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: leaf.Raw}), key); err != nil {
			continue
		}
		h.intermediates = slices.Delete(chain, i, i+1)
		for _, c := range h.intermediates {
			h.pair.Certificate = append(h.pair.Certificate, c.Raw)
		}
		return h, nil
	}
	return held{}, fmt.Errorf("%s and %s: %w", f.Certificate, f.Key, err)
}

// loadPair is tls.LoadX509KeyPair with the formats and errors of parsePair.
func loadPair(certificateFile, keyFile string) (tls.Certificate, error) {
	certificate, err := os.ReadFile(certificateFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := os.ReadFile(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	h, err := parsePair(Files{Certificate: certificateFile, Key: keyFile}, certificate, key)
	return h.pair, err
}

// ReadRoots reads a PEM or DER file of CA certificates. A damaged certificate is an error.
func ReadRoots(name string) (*x509.CertPool, error) {
	file, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	all, err := parseCertificates(name, file)
	if err != nil {
		return nil, err
	}
	return poolOf(all), nil
}

func poolOf(all []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range all {
		pool.AddCert(c)
	}
	return pool
}
