breaks: a client gets only its share of the reads of changed lists
standsFor: one caller whose lists occupy a host
killedBy:
  test: test/app/http/socket/lists
  title: stays prompt while another caller watches many lists that change
edits:
  - file: src/app/runtime/host/lists/refresh-queue.ts
    text: |-
      memoryAccounts.every(
    replacement: |-
      memoryAccounts.some(
