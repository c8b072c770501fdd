package chaos

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/arn"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// Endpoint is where clients reach a region, or a node of one.
type Endpoint struct {
	// Region is empty if it must be discovered.
	Region string
	URL    *url.URL
	// TLS is for a URL with https. If it is nil, the system's CAs apply.
	TLS *tls.Config
}

// ParseEndpoint reads URL or region=URL.
func ParseEndpoint(text string) (Endpoint, error) {
	var e Endpoint
	address := text
	if region, rest, named := strings.Cut(text, "="); named && !strings.Contains(region, "/") {
		e.Region, address = region, rest
	}
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return e, fmt.Errorf("endpoint %q is neither URL nor region=URL", text)
	}
	e.URL = u
	return e, nil
}

// Connect groups endpoints into regions. Several endpoints of one region are its nodes. To discover an endpoint's
// region, it creates and deletes a table there.
func Connect(ctx context.Context, endpoints []Endpoint, table, key, secret string) ([]*local.Region, error) {
	ctx, cancel := context.WithTimeout(ctx, setUp)
	defer cancel()
	var regions []*local.Region
	for _, e := range endpoints {
		if e.Region == "" {
			var err error
			if e.Region, err = regionOf(ctx, e, table, key, secret); err != nil {
				return nil, fmt.Errorf("%s: %w", e.URL, err)
			}
		}
		r := find(regions, e.Region)
		if r == nil {
			r = &local.Region{Name: e.Region, Endpoint: e.URL.String(), AccessKey: key, SecretKey: secret, TLS: e.TLS}
			regions = append(regions, r)
		} else if r.Endpoint = ""; e.URL.Scheme != "http" {
			return nil, fmt.Errorf("region %s has several endpoints: with TLS, specify only one", e.Region)
		}
		r.Nodes = append(r.Nodes, &local.Node{Region: e.Region, API: net.JoinHostPort(e.URL.Hostname(), cmp.Or(e.URL.Port(), "80"))})
	}
	return regions, nil
}

func find(regions []*local.Region, name string) *local.Region {
	for _, r := range regions {
		if r.Name == name {
			return r
		}
	}
	return nil
}

// regionOf returns the region in the ARN of a table at the endpoint.
func regionOf(ctx context.Context, e Endpoint, table, key, secret string) (string, error) {
	here := &local.Region{Name: "us-east-1", Endpoint: e.URL.String(), AccessKey: key, SecretKey: secret, TLS: e.TLS}
	table += "-where"
	client := sdk.Client(here)
	out, err := client.CreateTable(ctx, &dynamodb.CreateTableInput{
		TableName:            &table,
		AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String(sdk.PK), AttributeType: types.ScalarAttributeTypeS}},
		KeySchema:            []types.KeySchemaElement{{AttributeName: aws.String(sdk.PK), KeyType: types.KeyTypeHash}},
		BillingMode:          types.BillingModePayPerRequest,
	})
	if err != nil {
		return "", fmt.Errorf("cannot create a table to detect the region; specify region=URL: %w", err)
	}
	name, err := arn.Parse(aws.ToString(out.TableDescription.TableArn))
	return name.Region, errors.Join(err, sdk.AwaitActive(ctx, client, table, 0), sdk.DropTable(ctx, []*local.Region{here}, table))
}

// TableName returns a unique name for the tables of a run.
func TableName() string { return "chaos-" + time.Now().UTC().Format("20060102-150405") }
