breaks: span and generation are checked again when a request is executed
standsFor: a range that answers for keys that it no longer has
killedBy:
  test: test/store/replicas/reads
  title: 'is rejected after a split: keys and generation are checked again'
edits:
  - file: src/store/replicas/replica/matches-descriptor.ts
    text: |2
        if (request.generation !== generation) return false
        if ((request.kind === 'scan' || request.kind === 'changes') && !endsWithin(request.end, span.end)) return false
    replacement: ''
