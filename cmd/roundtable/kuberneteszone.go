package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

const (
	zoneLabel         = "topology.kubernetes.io/zone"
	serviceAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"
	// zoneFile, in the data directory, holds the result of the last lookup.
	zoneFile = "kubernetes-zone.json"

	zoneLookupTimeout  = 20 * time.Second
	zoneRequestTimeout = 5 * time.Second
	maxNodeObjectBytes = 4 << 20

	zoneRemedy = "let the pod's service account get Nodes, and let the pod reach the Kubernetes API server; " +
		"or set the Helm value failureDomain to host"
)

// resolveZone takes the zone from the Kubernetes Node, unless it is already known. Kubernetes passes
// it to pods only from version 1.35.
func (s *serveSettings) resolveZone(ctx context.Context, logger *slog.Logger) (err error) {
	if s.zone != "" || s.kubernetesNode == "" || s.dataDir == "" {
		return nil
	}
	host, port := os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return errors.New("--kubernetes-node works only in a pod: KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set")
	}
	api := kubernetesAPI{server: "https://" + net.JoinHostPort(host, port), accountDir: serviceAccountDir}
	s.zone, err = findZone(ctx, api.zoneOf, s.kubernetesNode, s.dataDir, logger)
	return err
}

type savedZone struct {
	Node string `json:"node"`
	Zone string `json:"zone"`
}

// findZone returns the zone of a Kubernetes Node. It returns no zone only after it has logged why.
func findZone(ctx context.Context, zoneOf func(context.Context, string) (string, error), node, dataDir string, logger *slog.Logger) (string, error) {
	path := filepath.Join(dataDir, zoneFile)
	var saved savedZone
	text, readErr := os.ReadFile(path)
	sameNode := readErr == nil && json.Unmarshal(text, &saved) == nil && saved.Node == node

	zone, err := zoneOf(ctx, node)
	for giveUp := time.Now().Add(zoneLookupTimeout); err != nil && !sameNode && time.Now().Before(giveUp); {
		logger.Warn("failed to read the zone of the Kubernetes Node; will retry", "kubernetesNode", node, "error", err)
		if !loop.Sleep(ctx, 2*time.Second) {
			return "", context.Cause(ctx)
		}
		zone, err = zoneOf(ctx, node)
	}

	switch {
	case err == nil:
		if found := (savedZone{node, zone}); found != saved {
			if err := found.write(path); err != nil {
				logger.Warn("failed to save the zone; the next start needs the Kubernetes API", "error", err)
			}
		}
	case sameNode:
		// An outage of the control plane must not keep a restarted container down.
		logger.Warn("failed to read the zone of the Kubernetes Node; using the one from the last start", "kubernetesNode", node, "zone", saved.Zone, "error", err)
		zone = saved.Zone
	case errors.Is(readErr, os.ErrNotExist) && hasNodeIdentity(dataDir):
		// This node has always run without the lookup. Refusing to start would halt an upgrade with a node down.
		logger.Error("failed to read the zone of the Kubernetes Node; running without a zone, so a partition's peers may share one",
			"kubernetesNode", node, "error", err, "remedy", zoneRemedy)
		return "", nil
	default:
		return "", fmt.Errorf("read the zone of the Kubernetes Node %s: %w; %s", node, err, zoneRemedy)
	}
	if zone == "" {
		logger.Warn("the Kubernetes Node has no zone label; running without a zone", "kubernetesNode", node, "label", zoneLabel,
			"remedy", "label the Node and restart the pod, or set the Helm value failureDomain to host")
	}
	return zone, nil
}

// write need not be atomic: a torn file only makes the next start depend on the API.
func (z savedZone) write(path string) error {
	text, err := json.Marshal(z)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return os.WriteFile(path, text, 0o600)
}

func hasNodeIdentity(dataDir string) bool {
	_, err := os.Stat(filepath.Join(dataDir, "node.json"))
	return err == nil
}

// kubernetesAPI calls the API server as the pod's service account.
type kubernetesAPI struct{ server, accountDir string }

// zoneOf returns a Node's zone label, which may be empty.
func (k kubernetesAPI) zoneOf(ctx context.Context, node string) (string, error) {
	token, err := os.ReadFile(filepath.Join(k.accountDir, "token"))
	if err != nil {
		return "", err
	}
	ca, err := os.ReadFile(filepath.Join(k.accountDir, "ca.crt"))
	if err != nil {
		return "", err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	client := http.Client{
		Timeout:   zoneRequestTimeout,
		Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true},
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, k.server+"/api/v1/nodes/"+url.PathEscape(node), nil)
	if err != nil {
		return "", err
	}
	req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	resp, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	var object struct {
		Message  string // of a Status
		Metadata struct {
			Name   string
			Labels map[string]string
		}
	}
	err = json.NewDecoder(io.LimitReader(resp.Body, maxNodeObjectBytes)).Decode(&object)
	switch {
	case resp.StatusCode != http.StatusOK:
		return "", errors.New(strings.TrimSuffix(resp.Status+": "+object.Message, ": "))
	case err != nil || object.Metadata.Name != node:
		return "", errors.Join(errors.New("the response is not the Node"), err)
	}
	return object.Metadata.Labels[zoneLabel], nil
}
