title: "Session: cleaned up in one region while it is in use in another"
about: |
  A session lasts for half an hour after its last use. Ann goes on in Europe while the link
  is broken, so that America sees her session end.
regions: [us-east-1, eu-west-1]
tables:
  swept_sessions:
    key: {id: S}
    items:
      - {id: ann, ends: $start+30m}
  sessions:
    key: {id: S}
    expires: ends
    items:
      - {id: ann, ends: $start+30m}
steps:
  - cut: eu-west-1
  - wait: 20m
  - say: "Ann is active in Europe."
    in: eu-west-1
    statement: UPDATE swept_sessions SET ends = $start+50m WHERE id = 'ann'
  - in: eu-west-1
    statement: UPDATE sessions SET ends = $start+50m WHERE id = 'ann'
  - say: "In America her session seems to be over, and the table that knows when items expire deletes it."
    wait: 15m
  - say: "The other table is swept by a job of the application. Its deletion is a write like any other, and the latest."
    in: us-east-1
    statement: DELETE FROM swept_sessions WHERE id = 'ann' AND ends < $start+35m
  - say: "What survives: leave it to the table. An item that expires never wins against a write that the region did not know of."
    heal: eu-west-1
  - expect:
      swept_sessions: []
      sessions:
        - {id: ann, ends: $start+50m}
