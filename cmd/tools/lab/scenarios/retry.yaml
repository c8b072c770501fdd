title: "Retry: one payment, counted twice"
about: |
  After an InternalServerError, a write may or may not have taken effect. Every SDK
  sends it again, so a write must be safe to repeat.
regions: [us-east-1, eu-west-1]
tables:
  accounts:
    key: {owner: S}
    items:
      - {owner: ann, balance: 100}
      - {owner: bob, balance: 100, payment: 0}
steps:
  - say: "Ann pays 30. The write takes effect, but the answer is an error."
    fault: {kind: error-after-write, operation: ExecuteStatement}
  - in: us-east-1
    statement: UPDATE accounts SET balance = balance - 30 WHERE owner = 'ann'
    fails: InternalServerError
  - say: "The SDK retries, and she has paid 60."
    in: us-east-1
    statement: UPDATE accounts SET balance = balance - 30 WHERE owner = 'ann'
  - say: "What survives: a condition that the write itself makes false. Bob's payment has a number."
    fault: {kind: error-after-write, operation: ExecuteStatement}
  - in: us-east-1
    statement: UPDATE accounts SET balance = balance - 30 SET payment = 1 WHERE owner = 'bob' AND payment = 0
    fails: InternalServerError
  - say: "His retry changes nothing."
    in: us-east-1
    statement: UPDATE accounts SET balance = balance - 30 SET payment = 1 WHERE owner = 'bob' AND payment = 0
    fails: ConditionalCheckFailedException
  - expect:
      accounts:
        - {owner: ann, balance: 40}
        - {owner: bob, balance: 70, payment: 1}
