package awsjson

import (
	"net/http"
	"strings"
)

// The target prefixes of the services that share the API port with DynamoDB.
const (
	AutoScalingPrefix   = "AnyScaleFrontendService."
	CloudWatchPrefix    = "GraniteServiceVersion20100801."
	KMSPrefix           = "TrentService."
	OrganizationsPrefix = "AWSOrganizationsV20161128."
	// LambdaPrefix is internal: Lambda's requests name their operation by method and path.
	LambdaPrefix = "Lambda."
)

// Service is an AWS service on the API port. A request's target selects it.
type Service struct {
	// ID is the SDKs' name of the service.
	ID string
	// Name is the prefix of its IAM actions, and its part of an ARN.
	Name string
	// SigningName is the service in the scope of a signature.
	SigningName string
	// EventSource is CloudTrail's name of the service.
	EventSource string
	// ContentType is that of its JSON protocol.
	ContentType string
}

// The services. DynamoDB includes DynamoDB Streams.
var (
	DynamoDB = &Service{
		ID: "DynamoDB", Name: "dynamodb", SigningName: "dynamodb",
		EventSource: "dynamodb.amazonaws.com", ContentType: contentTypeJSON10,
	}
	AutoScaling = &Service{
		ID: "Application Auto Scaling", Name: "application-autoscaling", SigningName: "application-autoscaling",
		EventSource: "autoscaling.amazonaws.com", ContentType: contentTypeJSON11,
	}
	CloudWatch = &Service{
		ID: "CloudWatch", Name: "cloudwatch", SigningName: "monitoring",
		EventSource: "monitoring.amazonaws.com", ContentType: contentTypeJSON10,
	}
	KMS = &Service{
		ID: "KMS", Name: "kms", SigningName: "kms",
		EventSource: "kms.amazonaws.com", ContentType: contentTypeJSON11,
	}
	Organizations = &Service{
		ID: "Organizations", Name: "organizations", SigningName: "organizations",
		EventSource: "organizations.amazonaws.com", ContentType: contentTypeJSON11,
	}
	Lambda = &Service{
		ID: "Lambda", Name: "lambda", SigningName: "lambda",
		EventSource: "lambda.amazonaws.com", ContentType: "application/json",
	}
)

// ServiceOf returns the service of a target. Unknown targets belong to DynamoDB.
func ServiceOf(target string) *Service {
	switch {
	case strings.HasPrefix(target, AutoScalingPrefix):
		return AutoScaling
	case strings.HasPrefix(target, CloudWatchPrefix):
		return CloudWatch
	case strings.HasPrefix(target, KMSPrefix):
		return KMS
	case strings.HasPrefix(target, LambdaPrefix):
		return Lambda
	case strings.HasPrefix(target, OrganizationsPrefix):
		return Organizations
	}
	return DynamoDB
}

// SigningName returns the service that a request must be signed for. It follows from the target
// that a Handler would call, so a signature for one service is useless for another.
func SigningName(r *http.Request) string { return ServiceOf(targetOf(r)).SigningName }

// label names an operation in metrics. Services have operations of the same name, so all but
// DynamoDB's are qualified like IAM actions.
func (s *Service) label(operation string) string {
	if s == DynamoDB {
		return operation
	}
	return s.Name + ":" + operation
}

// Method splits the Operation into the ID of its service and its name there.
func (o Observation) Method() (service, operation string) {
	for _, s := range []*Service{AutoScaling, CloudWatch, KMS, Lambda, Organizations} {
		if name, ok := strings.CutPrefix(o.Operation, s.Name+":"); ok {
			return s.ID, name
		}
	}
	return DynamoDB.ID, o.Operation
}
