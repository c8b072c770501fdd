package tour

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/roundtabledb/roundtable/region/multiregion/routing"
)

const globalCounter = "global-counter"

// counter is an application at the global endpoint. It knows nothing of failovers.
type counter struct {
	client *dynamodb.Client
	table  string
	n      int
	// regions are those that have served it, in order.
	regions []string
	longest time.Duration
}

// increment is conditional on the previous value, so it fails after a lost or repeated write.
func (c *counter) increment(ctx context.Context) error {
	item := keyOf(globalCounter)
	item["v"] = &types.AttributeValueMemberS{Value: strconv.Itoa(c.n + 1)}
	begin := time.Now()
	out, err := c.client.PutItem(ctx, &dynamodb.PutItemInput{
		TableName: &c.table, Item: item, ConditionExpression: aws.String("v = :previous"),
		ExpressionAttributeValues: map[string]types.AttributeValue{":previous": &types.AttributeValueMemberS{Value: strconv.Itoa(c.n)}},
	})
	if err != nil {
		return fmt.Errorf("increment %d: %w", c.n+1, err)
	}
	c.n, c.longest = c.n+1, max(c.longest, time.Since(begin))
	region := middleware.GetRawResponse(out.ResultMetadata).(*smithyhttp.Response).Header.Get(routing.RegionHeader)
	if len(c.regions) == 0 || c.regions[len(c.regions)-1] != region {
		c.regions = append(c.regions, region)
	}
	return nil
}

// countDuring increments while change runs, and once more afterwards. It always waits for change.
func (c *counter) countDuring(ctx context.Context, change func(context.Context) error) error {
	done := make(chan error, 1)
	go func() { done <- change(ctx) }()
	for {
		last := len(done) > 0
		if err := c.increment(ctx); err != nil || last {
			return errors.Join(err, <-done)
		}
	}
}

// keepCounting evacuates and resumes the first region under one of its clients.
func (t *Tour) keepCounting(ctx context.Context) (string, error) {
	home := t.options.Regions[0].Name
	c := &counter{client: client(Region{home, t.options.GlobalEndpoint}, t.options), table: t.options.Table}
	// This fails in a region that someone else has evacuated, which the tour must not resume.
	if err := t.put(ctx, 0, globalCounter, "0"); err != nil {
		return "", err
	}
	if err := c.increment(ctx); err != nil {
		return "", err
	}
	if err := errors.Join(c.countDuring(ctx, t.leave), c.countDuring(ctx, t.resume)); err != nil {
		return "", err
	}
	route := strings.Join(c.regions, ", then ")
	if len(c.regions) != 3 || c.regions[0] != home || c.regions[2] != home {
		return "", fmt.Errorf("the client did not leave %s and return: it was served by %q", home, route)
	}
	stored, err := t.get(ctx, 0, globalCounter)
	if err == nil && stored != strconv.Itoa(c.n) {
		err = fmt.Errorf("the counter is %s after %d increments", stored, c.n)
	}
	return fmt.Sprintf("counted to %d without an error in %s, the longest request took %s", c.n, route, round(c.longest)), err
}
