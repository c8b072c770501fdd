title: "Checkout: the last lamp is sold twice on global tables, and once on strong ones"
about: |
  A sale is a transaction: take a lamp from the stock if there is one, and record the order.
  On global tables it is atomic only within its region. On strong tables it needs two of
  the three regions, so only one side of a broken link can sell.
regions: [us-east-1, eu-west-1, ap-northeast-1]
tables:
  stock:
    key: {sku: S}
    items:
      - {sku: lamp, free: 1}
  orders:
    key: {buyer: S}
  strong_stock:
    key: {sku: S}
    consistency: strong
    tags:
      roundtable:strong-extensions: enabled
    items:
      - {sku: lamp, free: 1}
  strong_orders:
    key: {buyer: S}
    consistency: strong
    tags:
      roundtable:strong-extensions: enabled
steps:
  - cut: eu-west-1
  - say: "Ann and Bob each order the last lamp from the global tables."
    in: us-east-1
    transaction:
      - UPDATE stock SET free = free - 1 WHERE sku = 'lamp' AND free > 0
      - "INSERT INTO orders VALUE {'buyer': 'ann', 'sku': 'lamp'}"
  - in: eu-west-1
    transaction:
      - UPDATE stock SET free = free - 1 WHERE sku = 'lamp' AND free > 0
      - "INSERT INTO orders VALUE {'buyer': 'bob', 'sku': 'lamp'}"
  - say: "What survives: the same transactions on strong tables. Bob's region waits for a quorum until it times out."
    in: us-east-1
    transaction:
      - UPDATE strong_stock SET free = free - 1 WHERE sku = 'lamp' AND free > 0
      - "INSERT INTO strong_orders VALUE {'buyer': 'ann', 'sku': 'lamp'}"
  - in: eu-west-1
    transaction:
      - UPDATE strong_stock SET free = free - 1 WHERE sku = 'lamp' AND free > 0
      - "INSERT INTO strong_orders VALUE {'buyer': 'bob', 'sku': 'lamp'}"
    fails: InternalServerError
  - heal: eu-west-1
  - say: "Bob tries again."
    in: eu-west-1
    transaction:
      - UPDATE strong_stock SET free = free - 1 WHERE sku = 'lamp' AND free > 0
      - "INSERT INTO strong_orders VALUE {'buyer': 'bob', 'sku': 'lamp'}"
    fails: TransactionCanceledException
  - expect:
      stock:
        - {sku: lamp, free: 0}
      orders:
        - {buyer: ann, sku: lamp}
        - {buyer: bob, sku: lamp}
      strong_stock:
        - {sku: lamp, free: 0}
      strong_orders:
        - {buyer: ann, sku: lamp}
