breaks: a grant that its run refuses is freed
standsFor: a permit that no run will release
killedBy:
  test: test/app/model/limit/limiter
  title: frees a permit that its run refuses
edits:
  - file: src/app/model/limit/limiter.ts
    text: |-
      else if (!isAccepted) ctx.emit('released', name)
    replacement: |-
      else void isAccepted
