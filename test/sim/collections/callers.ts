/** Calls, deletes, restores and erases boxes, and remembers what was acknowledged when. */
import { isDeepStrictEqual } from 'node:util'
import { RejectedError } from '../../../src/app/index.js'
import type { LogTail } from '../../../src/app/model/entity/log/log-tail.js'
import { shardNumber } from '../../../src/app/model/entity/rows.js'
import { entityExists, readTail } from '../../../src/app/runtime/base/log.js'
import type { Holdfast } from '../../../src/client/types.js'
import { HoldfastError } from '../../../src/common/base/errors.js'
import type { SimHost } from '../../../src/testing/simulator/hosts/host.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { isExpected, isRunning } from '../entities/callers.js'
import { APP, ON_PURPOSE } from '../entities/model.js'
import type { World } from '../entities/world.js'
import { BOX, PLAIN, type Report } from './model.js'
import type { BoxState, Oracle } from './oracle.js'
import { IDS, type Program, type Programs, randomId } from './programs.js'

export const TIMEOUT_MS = 2_000
const RESTORE_RULES = { overwrite: true, includeErased: true, dueTimers: 'drop', dryRun: false } as const
/** An erasure is refused while its entity is in use, and the log of a restore may be trimmed while it is read. */
const REPAIR_ERRORS = ['FAILED_PRECONDITION', 'COMPACTED', 'NOT_FOUND']

/** A span of logical time. `ended` is Infinity until the answer has come. */
export interface Interval {
  readonly begun: number
  ended: number
}

interface ObservedCall extends Interval {
  /** Null if the program has thrown. Undefined if it is not known to have run. */
  report?: Report | null
  /** An error that promises that the program has not run. */
  refusal?: string
}

export class Callers {
  readonly #world: World
  readonly #random: SeededRandom
  readonly #programs: Programs
  readonly #calls = new Map<number, ObservedCall>()
  readonly #restores: { readonly id: string; readonly revision: number; readonly ended: number }[] = []
  #logicalTime = 0

  constructor(world: World, programs: Programs) {
    this.#world = world
    this.#random = world.cluster.random.fork('callers')
    this.#programs = programs
  }

  tick(): number {
    return ++this.#logicalTime
  }

  /** Returns when the request behind a commit was made and answered. A timer or message has no such bounds. */
  intervalOf(id: string, { token, restored }: BoxState, isFirstRestore: boolean): Interval {
    const restore = isFirstRestore ? this.#restores.find((each) => each.id === id && each.revision === restored) : null
    const call = token === null ? undefined : this.#calls.get(token)
    return call ?? { begun: 0, ended: restore?.ended ?? Number.POSITIVE_INFINITY }
  }

  /** Makes bursts of calls until the faults end. `onReply` is called right after each call. */
  async run(onReply: (id: string) => void): Promise<void> {
    const world = this.#world
    const random = this.#random
    while (!world.isHealed) {
      const app = random.pick(world.hosts.all.filter(isRunning))
      const id = randomId(random)
      for (let left = random.pick([1, 1, 2, 5]); left > 0; left--)
        world.spawn(this.call(app, id, this.#programs.randomCall()).then(() => onReply(id)))
      if (random.chance(0.1)) world.spawn(app.entity(PLAIN, id)[random.pick(['count', 'remove'])]!().catch(tolerate))
      await world.sleep(random.between(0, random.chance(0.5) ? 5 : 4 * world.plan.thinkMs))
    }
  }

  /** Returns whether the call was answered. */
  async call(app: SimHost, id: string, { token }: Program): Promise<boolean> {
    const call: ObservedCall = { begun: this.tick(), ended: Number.POSITIVE_INFINITY }
    this.#calls.set(token, call)
    try {
      call.report = (await app.entity(BOX, id).withOptions({ timeout: TIMEOUT_MS }).run!(token)) as Report
    } catch (error) {
      if (error instanceof RejectedError) call.report = error.details as Report
      else if (String(error).includes(ON_PURPOSE)) call.report = null
      else if (!isExpected(error)) throw error
      else {
        this.#world.count(error.code)
        if (error.code !== 'OUTCOME_UNKNOWN') call.refusal = error.code
        return false
      }
    }
    call.ended = this.tick()
    return true
  }

  /** Acts as an operator until the faults end. */
  async repair(app: SimHost, db: Holdfast): Promise<void> {
    const world = this.#world
    const random = world.cluster.random.fork('repairs')
    while (!world.isHealed) {
      await world.sleep(random.between(0, world.plan.store.healedMs / 5))
      const id = random.pick(IDS)
      const repair = random.chance(0.15) ? this.#erase(app, id) : this.#rewind(app, db, id, random)
      world.spawn(repair.catch(tolerate))
    }
  }

  *audit(oracle: Oracle): Generator<string> {
    for (const [token, { report, refusal }] of this.#calls) {
      if (refusal !== undefined && oracle.reports.has(token)) yield `program ${token} has run in spite of ${refusal}`
      if (report !== undefined && !isDeepStrictEqual(report, oracle.reports.get(token)))
        yield `the log lacks the answer to program ${token}, which was ${JSON.stringify(report)}`
    }
    yield* oracle.auditCauses(new Set(this.#calls.keys()))
  }

  async #erase(app: SimHost, id: string): Promise<void> {
    await app.eraseHistory(BOX, id)
    this.#world.count('erasures')
  }

  /** Tries to bring back the present state a moment later, usually after deleting the box. */
  async #rewind(app: SimHost, db: Holdfast, id: string, random: SeededRandom): Promise<void> {
    const [deletes, pauseMs] = [random.chance(0.7), random.pick([0, 0, 100, 1_500])]
    const shard = { app: APP, type: BOX, number: shardNumber(id, this.#world.plan.shards) }
    const { tail } = await readTail(db, { shard, id })
    if (!entityExists(tail)) return
    if (deletes) await app.deleteEntity(BOX, id)
    await this.#world.sleep(pauseMs)
    const { revision } = tail as LogTail
    const { status } = await app.entityRestorer({ type: BOX, id }, tail as LogTail, RESTORE_RULES)
    if (status === 'conflict') this.#world.count('restores refused')
    else if (status !== 'unchanged') this.#restores.push({ id, revision, ended: this.tick() })
  }
}

function tolerate(error: unknown): void {
  if (error instanceof HoldfastError && REPAIR_ERRORS.includes(error.code)) return
  if (!isExpected(error)) throw error
}
