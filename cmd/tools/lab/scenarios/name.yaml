title: "Unique name: two people get the same one"
about: |
  A condition is checked against what its region holds. It cannot see what another region
  is about to write, so both inserts go through, and the later one replaces the earlier.
regions: [us-east-1, eu-west-1]
tables:
  accounts:
    key: {name: S}
steps:
  - say: "Each region grants the name by itself. Both people were told that it is theirs."
    together:
      - in: us-east-1
        statement: "INSERT INTO accounts VALUE {'name': 'falcon', 'owner': 'ann'}"
      - in: eu-west-1
        statement: "INSERT INTO accounts VALUE {'name': 'falcon', 'owner': 'bob'}"
  - expect:
      accounts:
        - {name: falcon, owner: bob}
  - say: "What survives: one region grants names, and applications of all regions ask it. There the second insert is refused."
    in: us-east-1
    statement: "INSERT INTO accounts VALUE {'name': 'heron', 'owner': 'ann'}"
  - in: us-east-1
    statement: "INSERT INTO accounts VALUE {'name': 'heron', 'owner': 'bob'}"
    fails: DuplicateItemException
  - expect:
      accounts:
        - {name: falcon, owner: bob}
        - {name: heron, owner: ann}
