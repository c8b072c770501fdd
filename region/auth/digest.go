package auth

import (
	"crypto/sha256"
	"encoding/hex"

	"github.com/go-json-experiment/json"
)

// Digest identifies the credentials in use, whatever the layout and encoding of their file. It is empty if
// any credentials are accepted. It allows a search for weak secrets, so only other nodes may see it.
func (v *Verifier) Digest() string { return v.state.Load().digest }

func digestOf(value any) (string, error) {
	h := sha256.New()
	err := json.MarshalWrite(h, value, json.Deterministic(true))
	return hex.EncodeToString(h.Sum(nil)), err
}

// digestOfUsers takes a valid file. It leaves out the locations of key sets, which may differ between nodes.
func digestOfUsers(text string) (string, error) {
	var file map[string]any
	if err := json.Unmarshal([]byte(text), &file); err != nil {
		return "", err
	}
	providers, _ := file["OpenIDConnectProviders"].(map[string]any)
	for _, provider := range providers {
		if fields, ok := provider.(map[string]any); ok {
			delete(fields, "JWKS")
		}
	}
	return digestOf(file)
}

func digestOfProfiles(keys Keys) (string, error) {
	byID := map[string][][]byte{}
	for id, k := range keys {
		byID[id] = [][]byte{[]byte(k.Profile), []byte(k.Secret), []byte(k.SessionToken)} // a name need not be UTF-8
	}
	return digestOf(byID)
}
