title: "Inventory: the last lamp is sold twice"
about: |
  While a link is broken, both regions go on selling. A condition keeps each of them from
  selling more than it knows of, but both know of the same lamp.
regions: [us-east-1, eu-west-1]
tables:
  stock:
    key: {sku: S}
    items:
      - {sku: lamp, free: 1}
  shares:
    key: {sku: S, region: S}
    items:
      - {sku: lamp, region: us-east-1, free: 1}
      - {sku: lamp, region: eu-west-1, free: 0}
steps:
  - cut: eu-west-1
  - say: "One stock for all regions: both sales go through."
    in: us-east-1
    statement: UPDATE stock SET free = free - 1 WHERE sku = 'lamp' AND free > 0
  - in: eu-west-1
    statement: UPDATE stock SET free = free - 1 WHERE sku = 'lamp' AND free > 0
  - say: "What survives: each region has a share of the stock, and sells from that alone."
    in: us-east-1
    statement: UPDATE shares SET free = free - 1 WHERE sku = 'lamp' AND region = 'us-east-1' AND free > 0
  - in: eu-west-1
    statement: UPDATE shares SET free = free - 1 WHERE sku = 'lamp' AND region = 'eu-west-1' AND free > 0
    fails: ConditionalCheckFailedException
  - heal: eu-west-1
  - expect:
      stock:
        - {sku: lamp, free: 0}
      shares:
        - {sku: lamp, region: us-east-1, free: 0}
        - {sku: lamp, region: eu-west-1, free: 0}
