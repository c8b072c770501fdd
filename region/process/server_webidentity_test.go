package process_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// issuer signs tokens as Kubernetes does for its workloads.
type issuer struct {
	t   *testing.T
	key *ecdsa.PrivateKey
}

func newIssuer(t *testing.T) issuer {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return issuer{t, key}
}

func (i issuer) jwks() []byte {
	text, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: i.key.Public(), KeyID: "1", Algorithm: "ES256", Use: "sig"}}})
	if err != nil {
		i.t.Fatal(err)
	}
	return text
}

func (i issuer) token(subject, audience string, life time.Duration) string {
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: i.key, KeyID: "1"}}, nil)
	if err != nil {
		i.t.Fatal(err)
	}
	token, err := jwt.Signed(signer).Claims(jwt.Claims{
		Issuer: "https://issuer.example/Cluster", Subject: subject, Audience: jwt.Audience{"other", audience}, Expiry: jwt.NewNumericDate(time.Now().Add(life)),
	}).Serialize()
	if err != nil {
		i.t.Fatal(err)
	}
	return token
}

// workloads is a role for one service account, with the public keys at a place.
func workloads(jwks string) string {
	return `{
	"Users": {"admin": {"AccessKeys": [{"AccessKeyId": "admin", "SecretAccessKey": "secret"}], "Policies": [{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}]}},
	"Roles": {"shop": {
		"AssumeRolePolicyDocument": {"Version": "2012-10-17", "Statement": {
			"Effect": "Allow", "Principal": {"Federated": "arn:aws:iam::000000000000:oidc-provider/issuer.example/Cluster"}, "Action": "sts:AssumeRoleWithWebIdentity",
			"Condition": {"StringEquals": {"issuer.example/Cluster:sub": "system:serviceaccount:shop:web", "issuer.example/Cluster:aud": "sts.amazonaws.com"}}}},
		"Policies": [{"Statement": {"Effect": "Allow", "Action": "dynamodb:ListTables", "Resource": "*"}}]
	}},
	"SessionKeys": ["01234567890123456789012345678901"],
	"OpenIDConnectProviders": {"https://issuer.example/Cluster": {"ClientIDList": ["sts.amazonaws.com"], "JWKS": ` + jwks + `}}
}`
}

// TestWebIdentity: a workload of Kubernetes gets in by its token, as the SDK does it, wherever
// the cluster's public keys are.
func TestWebIdentity(t *testing.T) {
	i := newIssuer(t)
	file := filepath.Join(t.TempDir(), "jwks.json")
	if err := os.WriteFile(file, i.jwks(), 0o600); err != nil {
		t.Fatal(err)
	}
	keys := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(i.jwks()) }))
	t.Cleanup(keys.Close)
	for place, jwks := range map[string]string{"a file": `"` + file + `"`, "a URL": `"` + keys.URL + `"`, "the file of users": string(i.jwks())} {
		t.Run(place, func(t *testing.T) {
			url := lockedDoor(t, workloads(jwks))
			token := filepath.Join(t.TempDir(), "token")
			if err := os.WriteFile(token, []byte(i.token("system:serviceaccount:shop:web", "sts.amazonaws.com", time.Hour)), 0o600); err != nil {
				t.Fatal(err)
			}
			role := stscreds.NewWebIdentityRoleProvider(stsClient(t, url, ""), "arn:aws:iam::000000000000:role/shop", stscreds.IdentityTokenFile(token))
			client := userClient(t, url, "")
			if _, err := client.ListTables(t.Context(), &dynamodb.ListTablesInput{}, func(o *dynamodb.Options) { o.Credentials = role }); err != nil {
				t.Error(err)
			}
			_, err := client.DescribeTable(t.Context(), &dynamodb.DescribeTableInput{TableName: aws.String("games")}, func(o *dynamodb.Options) { o.Credentials = role })
			refusedWith(t, err, "AccessDeniedException", "assumed-role/shop/")
		})
	}
}

func TestWebIdentitiesThatAreRefused(t *testing.T) {
	i := newIssuer(t)
	url := lockedDoor(t, workloads(string(i.jwks())))
	good := i.token("system:serviceaccount:shop:web", "sts.amazonaws.com", time.Hour)
	head, rest, _ := strings.Cut(good, ".")
	for name, tc := range map[string]struct{ token, code string }{
		"another subject":  {i.token("system:serviceaccount:shop:job", "sts.amazonaws.com", time.Hour), "AccessDenied"},
		"another audience": {i.token("system:serviceaccount:shop:web", "vault", time.Hour), "InvalidIdentityToken"},
		"another signer":   {newIssuer(t).token("system:serviceaccount:shop:web", "sts.amazonaws.com", time.Hour), "InvalidIdentityToken"},
		"too late":         {i.token("system:serviceaccount:shop:web", "sts.amazonaws.com", -time.Hour), "ExpiredTokenException"},
		"nobody":           {"eyJhbGciOiJub25lIn0." + rest, "InvalidIdentityToken"},
		"half a token":     {head, "InvalidIdentityToken"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := stsClient(t, url, "").AssumeRoleWithWebIdentity(t.Context(), &sts.AssumeRoleWithWebIdentityInput{
				RoleArn: aws.String("arn:aws:iam::000000000000:role/shop"), RoleSessionName: aws.String("web"), WebIdentityToken: aws.String(tc.token),
			})
			refusedWith(t, err, tc.code, "")
		})
	}
}
