import { type App, graph, type RejectedError, task, workflow } from '../../../src/app/index.js'
import type { Holdfast } from '../../../src/client/index.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { digestOf, KiB, textOf, valueRows } from '../../app/runtime/graphs/large-fixtures.js'
import { APP } from '../entities/model.js'
import type { World } from '../entities/world.js'
import { ignoreExpectedError } from './graphs.js'

const RUNS = 4
/** A result that stays in its run, one that is moved out to make room, and one that its worker stores. */
const LENGTHS = [10, 200 * KiB, 270 * KiB]
const SWEEP_TIMEOUT_MS = 40_000

/**
 * A workload whose children return large results, and are erased long before their parent uses them. The parent passes
 * them on to another child, and returns them.
 */
export class LargeValueWorkload {
  static readonly expectedLine = /^warn: a value of .* could not be stored yet/
  readonly definitions
  readonly #world: World
  readonly #random: SeededRandom
  readonly #acknowledged: string[] = []
  readonly #verified = new Set<string>()

  constructor(world: World) {
    this.#world = world
    this.#random = world.cluster.random.fork('large values')
    const write = task('write-text', (_, length: number) => textOf(length, length))
    const compare = task('compare-texts', (_, id: string, lengths: number[], texts: string[]) => {
      if (digestOf(texts) !== digestOf(textsOf(lengths)))
        world.report([`the run ${id} got other texts than were written`])
      this.#verified.add(id)
      world.count('large values compared')
    })
    const chapter = graph('chapter', { shards: 1, retention: '1s' }, (w, length: number) => w.run(write, length))
    const copy = graph('copy', { shards: 1, retention: '1s' }, (_, texts: string[]) => texts)
    const archive = graph(
      'archive',
      { shards: 2, retention: '2s' },
      (w, { id, lengths }: { id: string; lengths: number[] }) => {
        const texts = w.child(copy, w.map(chapter, lengths))
        w.run(compare, id, lengths, texts)
        return texts
      },
    )
    // The function carries its texts through three rounds, so that the rounds that made them are dropped.
    type Round = { id: string; lengths: number[]; texts?: string[]; round?: number }
    const anthology = workflow('anthology', { shards: 2, retention: '2s' }, async (ctx, input: Round) => {
      const { id, lengths, round = 0 } = input
      const [first, second, third] = lengths as [number, number, number]
      const texts =
        input.texts ??
        (await Promise.all([
          ctx.step('write', () => textOf(first, first)),
          ctx.run(write, second),
          ctx.child(chapter, third),
        ]))
      if (round < 2) return ctx.continueAsNew({ id, lengths, texts, round: round + 1 })
      await ctx.run(compare, id, lengths, texts)
      return texts
    })
    this.definitions = [archive, anthology, chapter, copy, write, compare]
  }

  async drive(app: App): Promise<void> {
    const random = this.#random
    const driveRun = async (id: string) => {
      await this.#world.sleep(random.between(0, 0.8 * this.#world.plan.store.healedMs))
      const lengths = [random.pick(LENGTHS), 100 * KiB, random.pick(LENGTHS)]
      const run = await app.start(random.pick(['archive', 'anthology']), { id, lengths }, { id })
      this.#acknowledged.push(id)
      const result = await run.result({ timeout: '2s' })
      if (digestOf(result) !== digestOf(textsOf(lengths))) this.#world.report([`the run ${id} has a wrong result`])
    }
    // The run may be erased before its result is read.
    const ignore = (error: RejectedError) => error.code === 'NOT_FOUND' || ignoreExpectedError(error)
    await Promise.all(Array.from({ length: RUNS }, (_, at) => driveRun(`a${at}`).catch(ignore)))
  }

  async unfinishedWork(app: App): Promise<string[]> {
    // A task that is lost with its host too often is stuck.
    for (const name of ['chapter', 'archive', 'anthology'])
      await app.listRuns({ workflow: name, status: 'stuck' }).retry()
    return this.#acknowledged
      .filter((id) => !this.#verified.has(id))
      .map((id) => `the run ${id} has not compared its texts`)
  }

  async verifyNothingIsLeft(db: Holdfast): Promise<void> {
    const world = this.#world
    const untilMs = world.cluster.nowMs + SWEEP_TIMEOUT_MS
    for (let rows = await valueRows(db, APP); rows.length > 0; rows = await valueRows(db, APP)) {
      if (world.cluster.nowMs > untilMs)
        return world.report([`large values are left after their retention: ${rows.join(' ')}`])
      await world.sleep(1_000)
    }
    world.count('large values swept')
  }
}

function textsOf(lengths: readonly number[]): string[] {
  return lengths.map((length) => textOf(length, length))
}
