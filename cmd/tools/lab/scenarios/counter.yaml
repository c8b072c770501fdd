title: "Counter: two visits at once, one of them counted"
about: |
  A region adds to what it knows. Regions that add at the same time write the same
  number, and one of the two writes replaces the other. `roundtable conflicts` lists it
  as having the same result as the winner.
regions: [us-east-1, eu-west-1]
tables:
  visits:
    key: {page: S}
    items:
      - {page: home, n: 10}
  visits_by_region:
    key: {page: S, region: S}
    items:
      - {page: home, region: us-east-1, n: 5}
      - {page: home, region: eu-west-1, n: 5}
steps:
  - say: "One number that all regions add to loses a visit."
    together:
      - in: us-east-1
        statement: UPDATE visits SET n = n + 1 WHERE page = 'home'
      - in: eu-west-1
        statement: UPDATE visits SET n = n + 1 WHERE page = 'home'
  - expect:
      visits:
        - {page: home, n: 11}
  - say: "What survives: a number for each region, which only that region adds to. Who reads it adds them up."
    together:
      - in: us-east-1
        statement: UPDATE visits_by_region SET n = n + 1 WHERE page = 'home' AND region = 'us-east-1'
      - in: eu-west-1
        statement: UPDATE visits_by_region SET n = n + 1 WHERE page = 'home' AND region = 'eu-west-1'
  - in: eu-west-1
    statement: SELECT n FROM visits_by_region WHERE page = 'home'
  - expect:
      visits_by_region:
        - {page: home, region: us-east-1, n: 6}
        - {page: home, region: eu-west-1, n: 6}
