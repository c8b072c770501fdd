package autoscaling

import (
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/applicationautoscaling/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/store"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// The lengths of the API model.
const (
	maxTextLength = 1600
	maxNameLength = 256
)

const (
	namespace = types.ServiceNamespaceDynamodb
	// targetResource precedes a target's ID in its ARN.
	targetResource = "scalable-target/"
)

// subject is the members by which requests name targets.
type subject struct {
	ServiceNamespace  types.ServiceNamespace
	ResourceId        *string
	ScalableDimension types.ScalableDimension
}

// targetRef names a target, which need not exist.
type targetRef struct {
	// table is the name in the catalog.
	table string
	catalog.ScalingDimension
	// resourceID is as the request has it.
	resourceID string
}

func enum[E interface {
	~string
	Values() []E
}](c *validate.Set, value E, member string) {
	var names []string
	for _, v := range value.Values() {
		names = append(names, string(v))
	}
	c.Enum(tables.EnumText(value), member, names)
}

// check reports the violations in c together with the subject's, and refuses other services.
func (s subject) check(c *validate.Set) error {
	c.Present(s.ServiceNamespace != "", "serviceNamespace")
	enum(c, s.ServiceNamespace, "serviceNamespace")
	c.Length(tables.Text(s.ResourceId), "resourceId", 1, maxTextLength)
	enum(c, s.ScalableDimension, "scalableDimension")
	if err := c.Err(); err != nil {
		return err
	}
	if s.ServiceNamespace != namespace {
		return unsupported("ServiceNamespace " + string(s.ServiceNamespace))
	}
	if s.ScalableDimension != "" && !strings.HasPrefix(string(s.ScalableDimension), "dynamodb:") {
		return unsupported("ScalableDimension " + string(s.ScalableDimension))
	}
	return nil
}

// parse is check for a request about exactly one target of an account.
func (s subject) parse(member string, c *validate.Set) (targetRef, error) {
	c.Present(s.ResourceId != nil, "resourceId")
	c.Present(s.ScalableDimension != "", "scalableDimension")
	if err := s.check(c); err != nil {
		return targetRef{}, err
	}
	ref := targetRef{resourceID: *s.ResourceId}
	path, ok := strings.CutPrefix(ref.resourceID, "table/")
	var isIndex bool
	ref.table, ref.Index, isIndex = strings.Cut(path, "/index/")
	ref.Write = strings.HasSuffix(string(s.ScalableDimension), ":WriteCapacityUnits")
	if !ok || !validate.IsName(ref.table) || isIndex && !validate.IsName(ref.Index) || dimensionName(ref.ScalingDimension) != s.ScalableDimension {
		return ref, awsjson.Validationf("Unsupported service namespace, resource type or scalable dimension")
	}
	ref.table = schema.QualifiedName(member, ref.table)
	return ref, nil
}

func dimensionName(d catalog.ScalingDimension) types.ScalableDimension {
	switch {
	case d.Index == "" && d.Write:
		return types.ScalableDimensionDynamoDBTableWriteCapacityUnits
	case d.Index == "":
		return types.ScalableDimensionDynamoDBTableReadCapacityUnits
	case d.Write:
		return types.ScalableDimensionDynamoDBIndexWriteCapacityUnits
	}
	return types.ScalableDimensionDynamoDBIndexReadCapacityUnits
}

// in returns the target from the record of its table, which may be nil.
func (r targetRef) in(table *catalog.Table) (store.Target, bool) {
	for _, t := range store.TargetsOf(table) {
		if t.ScalingDimension == r.ScalingDimension {
			return t, true
		}
	}
	return store.Target{}, false
}

func (r targetRef) String() string {
	return fmt.Sprintf("service namespace: %s, resource ID: %s, scalable dimension: %s", namespace, r.resourceID, dimensionName(r.ScalingDimension))
}

func (r targetRef) notRegistered() error {
	return notFound("No scalable target registered for %v", r)
}

func notFound(format string, args ...any) error {
	return awsjson.NewException("ObjectNotFoundException", format, args...)
}

// checkBounds validates the bounds that a request gives.
func checkBounds(minimum, maximum *int32) error {
	switch {
	case minimum != nil && *minimum < 1:
		return awsjson.Validationf("Minimum capacity cannot be less than 1")
	case maximum != nil && *maximum < 1:
		return awsjson.Validationf("Maximum capacity cannot be less than 1")
	case minimum != nil && maximum != nil && *maximum < *minimum:
		return invertedBounds()
	}
	return nil
}

func invertedBounds() error {
	return awsjson.Validationf("Maximum capacity cannot be less than minimum capacity")
}
