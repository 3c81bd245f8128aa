breaks: entities are loaded only after the claim of their shard is acknowledged
standsFor: two histories with the same revision numbers (akka-core#30604)
killedBy:
  test: test/app/runtime/entities/commit-faults
  title: a new owner sees its predecessor's commit that lands just before its claim
edits:
  - file: src/app/runtime/owner/shard.ts
    text: |-
      const finish = (action: () => void) => {
    replacement: |-
      const earlyRead = this.phase === 'claiming' ? read() : null
          earlyRead?.catch(() => {})
          const finish = (action: () => void) => {
  - file: src/app/runtime/owner/shard.ts
    text: |-
      retryTransient(this.host.ports, isWanted, () => read().catch(rethrowExpiredScan))
    replacement: |-
      retryTransient(this.host.ports, isWanted, (attempt) => ((attempt === 0 && earlyRead) || read()).catch(rethrowExpiredScan))
