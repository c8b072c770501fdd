# Amazon DynamoDB list prices, without the free tier or taxes. Other regions cost more.
# Edit a copy and pass it to "roundtable advise --prices". Every key is required.
# Current prices: https://aws.amazon.com/dynamodb/pricing/
date: 2026-10-28
region: us-east-1
currency: USD

standard:
  on-demand: # per million request units
    read: 0.125
    write: 0.625
    replicated-write: 0.625
  provisioned: # per capacity unit and hour
    read: 0.00013
    write: 0.00065
    replicated-write: 0.00065
  storage: 0.25 # per GB and month

standard-ia:
  on-demand:
    read: 0.155
    write: 0.78
    replicated-write: 0.78
  provisioned:
    read: 0.00016
    write: 0.00081
    replicated-write: 0.00081
  storage: 0.10

reserved: # per block of 100 capacity units
  one-year:
    read-upfront: 30
    read-hourly: 0.0025
    write-upfront: 150
    write-hourly: 0.0128
  three-year:
    read-upfront: 36
    read-hourly: 0.0016
    write-upfront: 180
    write-hourly: 0.0081
