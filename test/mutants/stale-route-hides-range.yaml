breaks: a leadership transfer is not rejected as "unknown range" if the range exists
standsFor: a route from before a split that replaces a newer one
killedBy:
  test: test/client/routing
  title: a leadership transfer looks up a dropped route again, at a node that lags behind
edits:
  - file: src/client/routing/plan.ts
    text: |2
        if (isOtherRange(routes.find(span.start))) routes.learn([found], null)
    replacement: ''
