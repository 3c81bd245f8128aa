breaks: a joint configuration needs both majorities
standsFor: a recovery that is rejected although a range is stuck in a membership change
edits:
  - file: src/common/range/recovery/quorum.ts
    text: |-
      return mayCampaign(candidate) && canObtainState(candidate, survivors) && candidate.voters.every(isMajority)
    replacement: |-
      return mayCampaign(candidate) && canObtainState(candidate, survivors) && candidate.voters.some(isMajority)
