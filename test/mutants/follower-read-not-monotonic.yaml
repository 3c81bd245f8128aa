breaks: a follower read is at least as new as the latest version that the client has seen
standsFor: reads that go back in time for one client
killedBy:
  test: test/sim/client/weak-reads
  title: returns at least what the client has seen from any replica, even in an idle range
edits:
  - file: src/store/replicas/requests/request-handler.ts
    text: |2
          if (weak.kind === 'follower') minVersion = maxVersion(minVersion, request.seen)
    replacement: ''
