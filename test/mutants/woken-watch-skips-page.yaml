breaks: a woken watch resumes before the change that has woken it
standsFor: an idle watch that loses its first change
edits:
  - file: src/client/changes/idle/members.ts
    text: |-
      after: (version - 1) as Version,
    replacement: |-
      after: page.version,
