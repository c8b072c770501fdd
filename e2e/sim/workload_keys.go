package sim

import (
	"context"
	"crypto/sha256"
	"encoding/xml"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

// keyHistory is what the clients were told about a stored access key.
type keyHistory struct {
	user string
	key  aws.Credentials
	// revocation is check.Refused until one has been attempted.
	revocation check.Outcome
}

// keyClients create access keys and revoke them, each time at any node of any region.
type keyClients struct {
	*simulation
	mu   sync.Mutex
	keys []*keyHistory
}

// queryResponse has the fields of IAM's and STS's responses that the clients need.
type queryResponse struct {
	ID     string `xml:"CreateAccessKeyResult>AccessKey>AccessKeyId"`
	Secret string `xml:"CreateAccessKeyResult>AccessKey>SecretAccessKey"`
	Code   string `xml:"Error>Code"`
}

// query calls IAM or STS. An error means that there was no response.
func (p *Process) query(ctx context.Context, service string, key aws.Credentials, body string) (out queryResponse, _ error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+p.node.apiAddress(), strings.NewReader(body))
	if err != nil {
		return out, err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if p.client.TLSClientConfig != nil {
		req.URL.Scheme = "https"
	}
	r := p.node.region
	if err := r.world.signer.SignHTTP(ctx, key, req, fmt.Sprintf("%x", sha256.Sum256([]byte(body))), service, r.Name, time.Now()); err != nil {
		return out, err
	}
	resp, err := p.client.RoundTrip(req)
	if err != nil {
		return out, err
	}
	defer resp.Body.Close()
	err = xml.NewDecoder(resp.Body).Decode(&out)
	return out, err
}

// accepts reports whether a process authenticates a key.
func (p *Process) accepts(ctx context.Context, key aws.Credentials) (bool, error) {
	out, err := p.query(ctx, "sts", key, "Action=GetCallerIdentity")
	if err == nil && out.Code != "" && out.Code != "InvalidClientTokenId" {
		err = fmt.Errorf("GetCallerIdentity at %s: %s", p.node.host, out.Code)
	}
	return err == nil && out.Code == "", err
}

func (c *keyClients) run(ctx context.Context) {
	loop.Map(c.Regions, func(r *Region) error {
		for n := 0; loop.Sleep(ctx, time.Second); n++ {
			_ = r.call(ctx, func(ctx context.Context, p *Process) error { // the outcomes are recorded
				if n%3 == 2 {
					c.revoke(ctx, p, []string{"DeleteAccessKey", "UpdateAccessKey&Status=Inactive"}[n%2])
				} else {
					c.create(ctx, p, fmt.Sprint(r.Name, "-", n))
				}
				return nil
			})
		}
		return nil
	})
}

func (c *keyClients) manage(ctx context.Context, p *Process, action string) (queryResponse, bool) {
	out, err := p.query(ctx, "iam", aws.Credentials{AccessKeyID: accessKey, SecretAccessKey: secretKey}, "Action="+action)
	return out, err == nil && out.Code == ""
}

func (c *keyClients) create(ctx context.Context, p *Process, user string) {
	if _, ok := c.manage(ctx, p, "CreateUser&UserName="+user); !ok {
		return
	}
	if out, ok := c.manage(ctx, p, "CreateAccessKey&UserName="+user); ok {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.keys = append(c.keys, &keyHistory{user, aws.Credentials{AccessKeyID: out.ID, SecretAccessKey: out.Secret}, check.Refused})
	}
}

func (c *keyClients) revoke(ctx context.Context, p *Process, action string) {
	c.mu.Lock()
	i := slices.IndexFunc(c.keys, func(k *keyHistory) bool { return k.revocation == check.Refused })
	if i < 0 {
		c.mu.Unlock()
		return
	}
	k := c.keys[i]
	k.revocation = check.Unknown
	c.mu.Unlock()
	if _, ok := c.manage(ctx, p, action+"&UserName="+k.user+"&AccessKeyId="+k.key.AccessKeyID); !ok {
		return
	}
	c.mu.Lock()
	k.revocation = check.Done
	c.mu.Unlock()
	if accepted, _ := p.accepts(ctx, k.key); accepted {
		c.unexpected(fmt.Errorf("%s accepts the key of %s, which it has revoked", p.node.host, k.user))
	}
}

// check asks every process about every key.
func (c *keyClients) check(ctx context.Context) error {
	// A region that is restored from old disks may have lost what it had not sent yet.
	mayLose := slices.ContainsFunc(c.plan.Events, func(e Event) bool { return e.Kind == PutBack })
	for _, k := range c.keys {
		err := c.retry(ctx, func(ctx context.Context) error {
			var answers []bool
			for _, r := range c.Regions {
				for _, p := range r.processes() {
					accepted, err := p.accepts(ctx, k.key)
					if err != nil {
						return err
					}
					answers = append(answers, accepted)
				}
			}
			if mayLose {
				return checkKey(check.Unknown, answers)
			}
			return checkKey(k.revocation, answers)
		})
		if err != nil {
			return fmt.Errorf("the key of %s: %w", k.user, err)
		}
	}
	return nil
}

// checkKey compares the nodes' answers to a key with the outcome of its revocation.
func checkKey(revocation check.Outcome, accepted []bool) error {
	some, all := slices.Contains(accepted, true), !slices.Contains(accepted, false)
	if some && !all || some && revocation == check.Done || !all && revocation == check.Refused {
		return fmt.Errorf("its revocation is %v, and the nodes accept it as follows: %v", revocation, accepted)
	}
	return nil
}
