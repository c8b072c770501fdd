title: "Profile: two regions update different attributes, with and without merge"
about: |
  By default the later write replaces the whole item. With attribute-level merge, only writes
  to the same attribute conflict.
regions: [us-east-1, eu-west-1]
tables:
  profiles:
    key: {user: S}
    items:
      - {user: ann, city: Rome}
  merged_profiles:
    key: {user: S}
    tags:
      roundtable:conflict-resolution: attribute
    items:
      - {user: ann, city: Rome}
steps:
  - say: "By default, the new phone number undoes the move to Oslo."
    together:
      - in: us-east-1
        statement: UPDATE profiles SET city = 'Oslo' WHERE user = 'ann'
      - in: eu-west-1
        statement: UPDATE profiles SET phone = '555' WHERE user = 'ann'
  - expect:
      profiles:
        - {user: ann, city: Rome, phone: "555"}
  - say: "What survives: both updates, in a table with attribute-level merge."
    together:
      - in: us-east-1
        statement: UPDATE merged_profiles SET city = 'Oslo' WHERE user = 'ann'
      - in: eu-west-1
        statement: UPDATE merged_profiles SET phone = '555' WHERE user = 'ann'
  - expect:
      merged_profiles:
        - {user: ann, city: Oslo, phone: "555"}
  - say: "On the same attribute, the last writer still wins."
    together:
      - in: us-east-1
        statement: UPDATE merged_profiles SET city = 'Lima' SET lang = 'es' WHERE user = 'ann'
      - in: eu-west-1
        statement: UPDATE merged_profiles SET city = 'Paris' WHERE user = 'ann'
  - expect:
      merged_profiles:
        - {user: ann, city: Paris, lang: es, phone: "555"}
