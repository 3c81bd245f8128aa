breaks: a joint configuration needs both majorities
standsFor: a recovery that is rejected although a range is stuck in a membership change
killedBy:
  test: test/common/range/recovery
  title: only with majorities of both sets of a joint change, even if a survivor has missed it
edits:
  - file: src/common/range/recovery/quorum.ts
    text: |-
      return mayCampaign(candidate) && canObtainState(candidate, survivors) && candidate.voters.every(isMajority)
    replacement: |-
      return mayCampaign(candidate) && canObtainState(candidate, survivors) && candidate.voters.some(isMajority)
