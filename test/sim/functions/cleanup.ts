import { type App, workflow } from '../../../src/app/index.js'
import { keys, type RowKey } from '../../../src/app/model/entity/rows.js'
import type { Holdfast } from '../../../src/client/index.js'
import { APP } from '../entities/model.js'
import type { World } from '../entities/world.js'
import { ignoreExpectedError } from '../workflows/graphs.js'

const ROUNDS = 5
const SHARD = { app: APP, type: 'brief', number: 0 }

/** A function with several rounds and a retention of one second. It must not accumulate rows, or leave any behind. */
export class CleanupWorkload {
  readonly definition = workflow('brief', { shards: 1, retention: '1s' }, async (ctx, round: number): Promise<void> => {
    await ctx.step('tick', () => round)
    if (round < ROUNDS) return ctx.continueAsNew(round + 1)
    await ctx.waitForSignal('end', { timeout: ctx.runId === 'calm' ? '1h' : 1 })
  })

  readonly #world: World
  readonly #db: Holdfast

  constructor(world: World) {
    this.#world = world
    this.#db = world.cluster.client()
  }

  async drive(app: App): Promise<void> {
    const world = this.#world
    await world.sleep(world.cluster.random.fork('cleanup').between(0, 0.8 * world.plan.store.healedMs))
    await app.start('brief', 0, { id: 'stormy' }).catch(ignoreExpectedError)
  }

  /** Starts the run whose rounds are counted. A fault may postpone the erasure of a round until the next one. */
  async startCalmRun(app: App): Promise<void> {
    await app.start('brief', 0, { id: 'calm' }).catch(ignoreExpectedError)
  }

  async unfinishedWork(app: App): Promise<string[]> {
    const rows: RowKey[] = []
    for await (const { key } of this.#db.scan({ prefix: keys.index(SHARD, 'journal'), keysOnly: true }))
      rows.push((key as RowKey).slice(2))
    const rounds = rows.filter(([id]) => id === 'calm').map(([, , round]) => round as number)
    if (rounds.length > 0 && rounds.every((round) => round >= ROUNDS - 1) && rounds.includes(ROUNDS)) {
      this.#world.count('checks for old rounds')
      await app.getRun('brief', 'calm').cancel().catch(ignoreErased)
    }
    return rows.length === 0 ? [] : [`the journal rows ${JSON.stringify(rows)} are left`]
  }
}

function ignoreErased(error: { code?: string }): void {
  if (error.code !== 'NOT_FOUND') ignoreExpectedError(error)
}
