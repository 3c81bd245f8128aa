breaks: a host raises an old format only if every live runner and host knows the new one
standsFor: a host of an earlier version that misreads the events of a later one
killedBy:
  test: test/platform/deploy/oldest-format
  title: of 0.7.0 keeps a host from starting, until it has been killed
edits:
  - file: src/app/runtime/routing/app-format.ts
    text: |-
      isNewerLibrary(libraryVersion, version)
    replacement: |-
      false
