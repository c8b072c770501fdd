package catalog

import "slices"

// Delivery is the part of a destination's record that does not depend on where the changes go. Its
// fields are those of KinesisDestination.
type Delivery struct {
	ID              string        `json:"id"`
	Status          KinesisStatus `json:"status"`
	EnabledMillis   int64         `json:"enabledMillis"`
	RequestedMillis int64         `json:"requestedMillis"`
	Failure         string        `json:"failure,omitempty"`
	Gap             KinesisGap    `json:"gap,omitzero"`
	Placement       string        `json:"placement,omitempty"`
	NextPlacement   string        `json:"nextPlacement,omitempty"`
}

// Live reports whether the destination is neither disabled nor failed.
func (d Delivery) Live() bool { return d.Status != KinesisDisabled && d.Status != KinesisEnableFailed }

// KafkaDestination is a Kafka topic that receives the changes of a replica.
type KafkaDestination struct {
	Delivery
	// Name is unique in the region.
	Name string `json:"name"`
	// Cluster is a name in the settings of the nodes.
	Cluster string `json:"cluster"`
	Topic   string `json:"topic"`
	// ExistingItems says that it begins with the table's items, and Loading that some are yet to be sent.
	ExistingItems bool `json:"existingItems,omitempty"`
	Loading       bool `json:"loading,omitempty"`
	// A record that is too large for the topic is left out if SkipEvents has its event ID, or if it was
	// committed by SkipUntilMillis. Both require command.VersionKafkaSkips.
	SkipEvents      []string `json:"skipEvents,omitempty"`
	SkipUntilMillis int64    `json:"skipUntilMillis,omitempty"`
}

// HasDestinations reports whether a table has a live Kinesis or Kafka destination.
func (t *Table) HasDestinations() bool {
	_, kinesis := t.LiveKinesis()
	return kinesis || slices.ContainsFunc(t.Kafka, KafkaDestination.Live)
}
