title: "Likes: two regions add to a counter, with and without merge"
about: |
  By default one of two concurrent increments is lost. A table with attribute-level merge
  sums the increments of the attributes that it declares as counters.
regions: [us-east-1, eu-west-1]
tables:
  posts:
    key: {id: S}
    items:
      - {id: hello, likes: 0}
  merged_posts:
    key: {id: S}
    tags:
      roundtable:conflict-resolution: attribute
      roundtable:counters: likes
    items:
      - {id: hello, likes: 0}
steps:
  - say: "By default, 200 and 200 make 200."
    together:
      - in: us-east-1
        statement: UPDATE posts SET likes = likes + 200 WHERE id = 'hello'
      - in: eu-west-1
        statement: UPDATE posts SET likes = likes + 200 WHERE id = 'hello'
  - expect:
      posts:
        - {id: hello, likes: 200}
  - say: "What survives: both increments, if the attribute is a counter."
    together:
      - in: us-east-1
        statement: UPDATE merged_posts SET likes = likes + 200 WHERE id = 'hello'
      - in: eu-west-1
        statement: UPDATE merged_posts SET likes = likes + 200 WHERE id = 'hello'
  - expect:
      merged_posts:
        - {id: hello, likes: 400}
  - say: "A condition holds only within its region, so a counter can pass a bound."
    together:
      - in: us-east-1
        statement: UPDATE merged_posts SET likes = likes - 300 WHERE id = 'hello' AND likes >= 300
      - in: eu-west-1
        statement: UPDATE merged_posts SET likes = likes - 300 WHERE id = 'hello' AND likes >= 300
  - expect:
      merged_posts:
        - {id: hello, likes: -200}
