package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
)

// Deployment is a region that `roundtable init` has configured, with TLS, encryption at rest and its own credentials.
type Deployment struct {
	Region
	// TLS trusts the deployment's CA.
	TLS *tls.Config
	// AccessKey and SecretKey are those of the user admin.
	AccessKey, SecretKey string

	binary, caFile string
}

// OpenDeployment prepares the nodes in o.Dir, and first runs init if it has none. Flags replace the
// addresses and the data directory of each node, so that kept or copied deployments can run side by side.
func OpenDeployment(ctx context.Context, o RegionOptions) (*Deployment, error) {
	d := &Deployment{Region: Region{Name: o.Name}, binary: o.Binary, caFile: filepath.Join(o.Dir, "clients", "ca.pem")}
	if _, err := os.Stat(d.caFile); err != nil {
		arguments := []string{"init", "--in-place", "--dir", o.Dir}
		for i := range o.Nodes {
			arguments = append(arguments, fmt.Sprintf("%s/zone-%d/%s=127.0.0.1:%d", o.Name, i+1, NodeID(i), 25200+4*i))
		}
		if err := d.run(ctx, arguments); err != nil {
			return nil, err
		}
	}
	if err := d.readProfile(filepath.Join(o.Dir, "clients", o.Name+"-admin.env")); err != nil {
		return nil, err
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: d.TLS.Clone()}}
	var seeds []string
	for i := range o.Nodes {
		a, err := Addresses(4)
		if err != nil {
			return nil, err
		}
		folder := filepath.Join(o.Dir, "nodes", o.Name, NodeID(i))
		if o.Unencrypted {
			if err := removeEncryptionKey(filepath.Join(folder, "node.yaml")); err != nil {
				return nil, err
			}
		}
		n := &Node{
			API: a[0], Operations: a[1], Peer: a[2], Dir: filepath.Join(folder, "data"),
			binary: o.Binary, log: filepath.Join(o.Dir, NodeID(i)+".log"), https: client,
		}
		n.arguments = []string{
			"serve", "--config", filepath.Join(folder, "node.yaml"), "--data-dir", n.Dir,
			"--api-listen", n.API, "--ops-listen", n.Operations, "--peer-listen", n.Peer, "--peer-advertise", n.Peer,
			"--gossip-listen", a[3], "--gossip-advertise", a[3],
		}
		d.Nodes, seeds = append(d.Nodes, n), append(seeds, a[3])
	}
	d.AddArguments("--seeds", strings.Join(seeds, ","))
	d.AddArguments(o.Arguments...)
	return d, nil
}

// CAFile is the path of the deployment's CA certificate.
func (d *Deployment) CAFile() string { return d.caFile }

// NodeID returns the name of the node at an index of Nodes.
func NodeID(index int) string { return fmt.Sprint("node-", index+1) }

var profileKeys = regexp.MustCompile(`(?s)AWS_ACCESS_KEY_ID='?([^'\s]+).*AWS_SECRET_ACCESS_KEY='?([^'\s]+)`)

func (d *Deployment) readProfile(file string) error {
	profile, profileErr := os.ReadFile(file)
	ca, err := os.ReadFile(d.caFile)
	if err := errors.Join(profileErr, err); err != nil {
		return err
	}
	d.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
	keys := profileKeys.FindStringSubmatch(string(profile))
	if keys == nil || !d.TLS.RootCAs.AppendCertsFromPEM(ca) {
		return fmt.Errorf("%s has no keys, or %s no certificate", file, d.caFile)
	}
	d.AccessKey, d.SecretKey = keys[1], keys[2]
	return nil
}

// Command runs a command of roundtable against the first node.
func (d *Deployment) Command(ctx context.Context, arguments ...string) error {
	n := d.Nodes[0]
	return d.run(ctx, append(arguments, "--endpoint", n.url(n.Operations), "--ca-file", d.caFile))
}

func (d *Deployment) run(ctx context.Context, arguments []string) error {
	cmd := exec.CommandContext(ctx, d.binary, arguments...)
	cmd.Env = []string{"AWS_ACCESS_KEY_ID=" + d.AccessKey, "AWS_SECRET_ACCESS_KEY=" + d.SecretKey, "AWS_REGION=" + d.Name, "AWS_EC2_METADATA_DISABLED=true"}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("roundtable %s: %w: %s", arguments[0], err, strings.TrimSpace(string(out[max(0, len(out)-2000):])))
	}
	return nil
}

// AwaitReady waits for launched nodes without a time limit, since a node may have much data to recover.
func (r *Region) AwaitReady(ctx context.Context) error {
	for _, n := range r.Nodes {
		if err := n.process.Await(ctx, n.ready); err != nil {
			return err
		}
	}
	return nil
}

// Stop shuts the running nodes down in order, and reports those that had already exited. They can be started again.
func (r *Region) Stop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startPatience)
	defer cancel()
	err := r.Ended()
	for _, n := range r.Nodes {
		if n.process != nil && err == nil {
			err = n.process.Terminate(ctx)
		}
	}
	return errors.Join(err, r.Kill())
}

// RequireSpace creates dir, and fails unless its file system has that many bytes free.
func RequireSpace(dir string, bytes int64) error {
	var s syscall.Statfs_t
	if err := errors.Join(os.MkdirAll(dir, 0o755), syscall.Statfs(dir, &s)); err != nil {
		return err
	}
	if free := float64(s.Bavail) * float64(s.Bsize); free < float64(bytes) {
		return fmt.Errorf("this run needs %.1f GB more in %s, but only %.1f GB are free: delete the data of earlier runs, or choose a smaller size", float64(bytes)/1e9, dir, free/1e9)
	}
	return nil
}

var encryptionKeySetting = regexp.MustCompile(`(?m)^encryption-key-file:.*\n`)

func removeEncryptionKey(config string) error {
	text, err := os.ReadFile(config)
	if err != nil {
		return err
	}
	return os.WriteFile(config, encryptionKeySetting.ReplaceAll(text, nil), 0o600)
}
