breaks: a consumer commits its cursor, rows and messages atomically
standsFor: a batch that is lost in a crash after its cursor was committed
killedBy:
  test: test/app/runtime/consumers/consumers
  title: handles a batch again if its host crashes before the rows are stored
edits:
  - file: src/app/runtime/drivers/consumers/driver.ts
    text: |-
      const transition = (ctx: PartitionContext) => {
            record(ctx)
    replacement: |-
      ;(await this.#activation()).transition(record)
          await this.#shard.commits.flushed()
          const transition = (ctx: PartitionContext) => {
