breaks: a read result is used only if the replica's state was not replaced during the read
standsFor: acknowledged keys that read as absent while the state is being replaced
killedBy:
  test: test/store/replicas/read-executor
  title: is repeated if the state that it read has been replaced
edits:
  - file: src/store/replicas/requests/reads/read-executor.ts
    text: |-
      if (replica.stateEpoch === stateEpoch && matchesDescriptor(replica, request)) return true
    replacement: |-
      if (stateEpoch >= 0) return true
