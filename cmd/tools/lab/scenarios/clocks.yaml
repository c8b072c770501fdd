title: "Clocks: the later write loses, as its region's clocks are behind"
about: |
  Which write is the last is judged by the clocks of the regions. Within a region they cannot
  matter, as each write of an item counts as later than what it replaces.
regions: [us-east-1, eu-west-1]
tables:
  profiles:
    key: {user: S}
    items:
      - {user: ann, city: Rome}
steps:
  - clock: {eu-west-1: -3s}
  - say: "Ann says Oslo in America, then Paris in Europe, before the regions have heard of each other."
    together:
      - in: us-east-1
        statement: UPDATE profiles SET city = 'Oslo' WHERE user = 'ann'
      - in: eu-west-1
        statement: UPDATE profiles SET city = 'Paris' WHERE user = 'ann'
  - expect:
      profiles:
        - {user: ann, city: Oslo}
  - say: "What survives: a write to an item that has arrived. It counts as later, whatever the clocks show."
    in: eu-west-1
    statement: UPDATE profiles SET city = 'Paris' WHERE user = 'ann'
  - expect:
      profiles:
        - {user: ann, city: Paris}
