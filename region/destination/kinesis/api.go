package kinesis

import (
	"cmp"
	"context"
	"errors"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/destination"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// invalidState starts DynamoDB's message for every operation, not only for Enable.
const invalidState = "Table is not in a valid state to enable Kinesis Streaming Destination: "

// api serves DynamoDB's operations on Kinesis streaming destinations.
type api struct {
	service *Service
	tables  *tables.Control
}

// Operations returns the operations with their permissions. Enable also calls access.CheckCopy.
func (a *api) Operations() access.Operations {
	return access.PerAccount(func(member string) access.Operations { return (&api{a.service, a.tables.In(member)}).operations() })
}

func (a *api) operations() access.Operations {
	onTable := access.Decoded(a.onTable)
	return access.Operations{
		access.DynamoDB("EnableKinesisStreamingDestination", access.Decoded(a.enableNeeds), awsjson.Shaped(a.enable)),
		access.DynamoDB("DisableKinesisStreamingDestination", onTable, awsjson.Shaped(a.disable)),
		access.DynamoDB("UpdateKinesisStreamingDestination", onTable, awsjson.Shaped(a.update)),
		access.DynamoDB("DescribeKinesisStreamingDestination", onTable, awsjson.Shaped(a.describe)),
	}
}

func (a *api) enable(ctx context.Context, in *dynamodb.EnableKinesisStreamingDestinationInput) (*dynamodb.EnableKinesisStreamingDestinationOutput, error) {
	settings := cmp.Or(in.EnableKinesisStreamingConfiguration, &types.EnableKinesisStreamingConfiguration{})
	table, err := a.validate(in.TableName, in.StreamArn, "enableKinesisStreamingConfiguration", settings.ApproximateCreationDateTimePrecision)
	if err != nil {
		return nil, err
	}
	if err := access.CheckCopy(ctx, access.Source{Table: table}); err != nil {
		return nil, err
	}
	if err := a.service.Enable(ctx, table, *in.StreamArn, string(settings.ApproximateCreationDateTimePrecision)); err != nil {
		return nil, exception(err, "ENABLE")
	}
	return &dynamodb.EnableKinesisStreamingDestinationOutput{
		TableName: shortName(table), StreamArn: in.StreamArn, DestinationStatus: types.DestinationStatusEnabling, EnableKinesisStreamingConfiguration: settings,
	}, nil
}

func (a *api) disable(ctx context.Context, in *dynamodb.DisableKinesisStreamingDestinationInput) (*dynamodb.DisableKinesisStreamingDestinationOutput, error) {
	settings := cmp.Or(in.EnableKinesisStreamingConfiguration, &types.EnableKinesisStreamingConfiguration{})
	table, err := a.validate(in.TableName, in.StreamArn, "enableKinesisStreamingConfiguration", settings.ApproximateCreationDateTimePrecision)
	if err != nil {
		return nil, err
	}
	if err := a.service.Disable(ctx, table, *in.StreamArn); err != nil {
		return nil, exception(err, "DISABLE")
	}
	return &dynamodb.DisableKinesisStreamingDestinationOutput{
		TableName: shortName(table), StreamArn: in.StreamArn, DestinationStatus: types.DestinationStatusDisabling,
	}, nil
}

func (a *api) update(ctx context.Context, in *dynamodb.UpdateKinesisStreamingDestinationInput) (*dynamodb.UpdateKinesisStreamingDestinationOutput, error) {
	settings := cmp.Or(in.UpdateKinesisStreamingConfiguration, &types.UpdateKinesisStreamingConfiguration{})
	precision := settings.ApproximateCreationDateTimePrecision
	table, err := a.validate(in.TableName, in.StreamArn, "updateKinesisStreamingConfiguration", precision)
	if err != nil {
		return nil, err
	}
	if precision == "" {
		return nil, awsjson.Validationf("Streaming destination cannot be updated with given parameters: " +
			"UpdateKinesisStreamingConfiguration cannot be null or contain only null values")
	}
	if err = a.service.SetPrecision(ctx, table, *in.StreamArn, string(precision)); errors.Is(err, ErrSamePrecision) {
		t, err := a.lookup(table)
		if err != nil {
			return nil, err
		}
		return nil, awsjson.Validationf("Invalid Request: Precision is already set to the desired value of %s for tableId: %s, kdsArn: %s", precision, t.ID, *in.StreamArn)
	} else if err != nil {
		return nil, exception(err, "UPDATE")
	}
	// Clients expect a transitional status here, although the change is already complete.
	return &dynamodb.UpdateKinesisStreamingDestinationOutput{
		TableName: shortName(table), StreamArn: in.StreamArn, DestinationStatus: types.DestinationStatusUpdating, UpdateKinesisStreamingConfiguration: settings,
	}, nil
}

func (a *api) describe(ctx context.Context, in *dynamodb.DescribeKinesisStreamingDestinationInput) (*dynamodb.DescribeKinesisStreamingDestinationOutput, error) {
	table, err := a.tables.TableName(in.TableName)
	if err != nil {
		return nil, err
	}
	a.tables.CatchUp(ctx)
	t, err := a.lookup(table)
	if err != nil {
		return nil, err
	}
	out := &dynamodb.DescribeKinesisStreamingDestinationOutput{TableName: shortName(table), KinesisDataStreamDestinations: []types.KinesisDataStreamDestination{}}
	for _, d := range t.Kinesis {
		out.KinesisDataStreamDestinations = append(out.KinesisDataStreamDestinations, types.KinesisDataStreamDestination{
			StreamArn: &d.StreamARN, DestinationStatus: types.DestinationStatus(d.Status), DestinationStatusDescription: tables.Optional(a.description(t, d)),
			ApproximateCreationDateTimePrecision: types.ApproximateCreationDateTimePrecision(d.Precision),
		})
	}
	return out, nil
}

func shortName(table string) *string {
	_, name := schema.SplitName(table)
	return &name
}

func (a *api) description(t *catalog.Table, d catalog.KinesisDestination) string {
	if err := a.service.checkGrant(t, d.StreamARN); err != nil && d.Status == catalog.KinesisActive {
		return "Delivery is paused. " + awsjson.ExceptionOf(err).Message
	}
	return cmp.Or(d.Failure, destination.DescribeGap(d.Gap))
}

// validate checks the parameters that the three changing operations share, and returns the table's name.
func (a *api) validate(tableName, streamARN *string, settings string, precision types.ApproximateCreationDateTimePrecision) (string, error) {
	var c validate.Set
	c.Present(streamARN != nil, "streamArn")
	c.Length(tables.Text(streamARN), "streamArn", 37, 1024)
	c.Enum(tables.EnumText(precision), settings+".approximateCreationDateTimePrecision", []string{Millisecond, Microsecond})
	table, err := a.tables.TableName(tableName)
	return table, cmp.Or(err, c.Err())
}

func (a *api) lookup(table string) (*catalog.Table, error) {
	return a.tables.Lookup(table, storage.Errorf(storage.ResourceNotFound, "Requested resource not found: Table: %s not found", table))
}

func exception(err error, operation string) error {
	switch {
	case errors.Is(err, ErrNotConfigured):
		return awsjson.Validationf("Kinesis streaming destinations are not available: %v", err)
	case errors.Is(err, ErrStreamNotAllowed):
		return awsjson.NewException("AccessDeniedException", "Access is denied: %v", err)
	case errors.Is(err, ErrTableNotActive):
		return storage.Errorf(storage.ResourceInUse, "Attempt to change a resource which is still in use: %v", err)
	case errors.Is(err, ErrAlreadyEnabled):
		return awsjson.Validationf(invalidState + "EnableKinesisStreamingDestination must be DISABLED or ENABLE_FAILED to perform ENABLE operation.")
	case errors.Is(err, ErrNotActive):
		return awsjson.Validationf(invalidState+"KinesisStreamingDestination must be ACTIVE to perform %s operation.", operation)
	}
	return err
}
