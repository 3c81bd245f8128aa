breaks: a leadership transfer is not rejected as "unknown range" if the range exists
standsFor: a route from before a split that replaces a newer one
edits:
  - file: src/client/routing/plan.ts
    text: |2
        if (isOtherRange(routes.find(span.start))) routes.learn([found], null)
    replacement: ''
