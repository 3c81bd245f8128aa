breaks: change logs are deleted by age, whatever the session table still holds
standsFor: a change log that grows without bound while one client never pauses
killedBy:
  test: test/store/replicas/threshold-advancer
  title: advances while a session stays active, deleting the change log and rejecting expired retries
edits:
  - file: src/store/replicas/background/gc/threshold-advancer.ts
    text: |-
      if (threshold > sessions.threshold)
    replacement: |-
      const outcomes = sessions.dump().flatMap((session) => session.outcomes)
          const versions = outcomes.flatMap(({ outcome }) => ('version' in outcome ? [outcome.version] : []))
          if (threshold > Math.min(...versions))
