breaks: a client uses the address at which a node answered, not only the advertised one
standsFor: clients outside the nodes' network that never find a restarted node again
killedBy:
  test: test/client/routing
  title: 'a node whose advertised address is unreachable is reached at its endpoint: it has restarted'
edits:
  - file: src/client/routing/link-pool.ts
    text: |2
          if (connected?.node === node) {
            if (advertised !== connected) advertised?.maybeConnect()
            return connected
          }
    replacement: ''
