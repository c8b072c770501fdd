title: "Shopping cart: what one region put in is gone"
about: |
  Regions exchange whole items. Two regions that add to the same list each write a list
  without what the other has added, and the later list replaces the earlier one.
regions: [us-east-1, eu-west-1]
tables:
  carts:
    key: {owner: S}
    items:
      - {owner: ann, goods: [milk]}
  cart_lines:
    key: {owner: S, good: S}
    items:
      - {owner: ann, good: milk, count: 1}
steps:
  - say: "A cart in one item loses the bread."
    together:
      - in: us-east-1
        statement: UPDATE carts SET goods = list_append(goods, ['bread']) WHERE owner = 'ann'
      - in: eu-west-1
        statement: UPDATE carts SET goods = list_append(goods, ['eggs']) WHERE owner = 'ann'
  - expect:
      carts:
        - {owner: ann, goods: [milk, eggs]}
  - say: "What survives: an item for each line of the cart. Regions that write different items lose nothing."
    together:
      - in: us-east-1
        statement: "INSERT INTO cart_lines VALUE {'owner': 'ann', 'good': 'bread', 'count': 1}"
      - in: eu-west-1
        statement: "INSERT INTO cart_lines VALUE {'owner': 'ann', 'good': 'eggs', 'count': 6}"
      - in: eu-west-1
        statement: DELETE FROM cart_lines WHERE owner = 'ann' AND good = 'milk'
  - expect:
      cart_lines:
        - {owner: ann, good: bread, count: 1}
        - {owner: ann, good: eggs, count: 6}
