breaks: a commit's timestamp is never earlier than that of its call
standsFor: a retry whose duplicate search stops short of the commit, so that it pays twice
killedBy:
  test: test/app/model/entity/commits
  title: a commit is not older than its call, even if the owner's clock is behind
edits:
  - file: src/app/model/entity/machine.ts
    text: |-
      Math.max(nowMs, issuedAt))
    replacement: |-
      Math.max(nowMs, 0 * issuedAt))
