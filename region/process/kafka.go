package process

import "github.com/roundtabledb/roundtable/region/destination/kafka"

// KafkaConfig lists the Kafka clusters that destinations may use.
type KafkaConfig = kafka.Config

// KafkaDestination is what the routes under /kafka return.
type KafkaDestination = kafka.Description
