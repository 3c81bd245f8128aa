breaks: the last input is sent again after a reconnect
standsFor: a player who holds a key, and stops or turns back after a deploy
killedBy:
  test: test/app/http/socket/live
  title: is sent again after a broken socket
edits:
  - file: src/browser/inputs.ts
    text: |-
      onInterrupted(error) {
    replacement: |-
      onInterrupted(error) {
        input.open?.stop()
