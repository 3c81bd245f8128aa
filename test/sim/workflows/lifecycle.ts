import { type App, consumer, entity, RejectedError } from '../../../src/app/index.js'
import { definitionOf } from '../../../src/app/model/entity/definition.js'
import { keys, type RowKey } from '../../../src/app/model/entity/rows.js'
import { registerEntityType } from '../../../src/app/runtime/host/register.js'
import type { Holdfast } from '../../../src/client/types.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { APP } from '../entities/model.js'
import type { World } from '../entities/world.js'
import { ignoreExpectedError } from './graphs.js'

const IDS = ['a', 'b', 'c', 'd']
const ACTIONS = 20
const EXPIRY_MS = 1_500

/** What the consumer has recorded about one commit. */
interface Recorded {
  readonly revision: number
  readonly token: number | null
  readonly isDeletion: boolean
}

/**
 * A workload whose entities are created, deleted, purged and created again under the same ids. Their retention is much
 * shorter than a run and than most faults, so their consumer receives everything only if trimming waits for it.
 */
export class LifecycleWorkload {
  readonly entity
  readonly consumer
  readonly #world: World
  readonly #random: SeededRandom
  readonly #db: Holdfast
  /** The acknowledged replies by token. Each is the number of tokens that the entity had since its creation. */
  readonly #replies = new Map<number, number>()

  constructor(world: World) {
    this.#world = world
    this.#random = world.cluster.random.fork('lifecycle')
    this.#db = world.cluster.client()
    this.entity = entity(
      'visit',
      {
        shards: 1,
        retention: '1s',
        expireAfter: EXPIRY_MS,
        initialState: (): number[] => [],
        events: { added: (tokens, token: number) => tokens.push(token) },
      },
      {
        commands: {
          add(ctx, token: number, ending: 'keep' | 'wait' | 'delete' | 'reject') {
            ctx.emit('added', token)
            if (ending === 'reject') throw new RejectedError('UNWANTED')
            if (ending === 'wait') ctx.setTimer(`check:${token}`, 800)
            if (ending === 'delete') ctx.delete()
            return ctx.state.length
          },
        },
        timers: {
          check(ctx, token) {
            if (!ctx.state.includes(Number(token))) world.report([`timer ${token} outlived visit/${ctx.id}`])
          },
        },
      },
    )
    this.consumer = consumer('visits', { source: this.entity, partitions: 1 }, async (commits, ctx) => {
      for (const { id, revision, events, deleted = false } of commits) {
        const recorded: Recorded = { revision, token: events[0]?.[1] ?? null, isDeletion: deleted }
        ctx.put([id], [...((await ctx.get<Recorded[]>([id])) ?? []), recorded])
      }
    })
  }

  /** Registers the consumer, so that it holds back trimming even if its host starts much later. */
  async registerConsumer(): Promise<void> {
    const logger = { log: (_: string, message: string) => this.#world.report([message]) }
    const userCode = { runEntity: <T>(_: unknown, action: () => T) => action() }
    await registerEntityType({ db: this.#db, logger, random: this.#random, userCode }, APP, definitionOf(this.consumer))
  }

  async drive(app: App): Promise<void> {
    const random = this.#random
    const actions: Promise<unknown>[] = []
    for (let token = 1; token <= ACTIONS; token++) {
      await this.#world.sleep(random.between(0, (1.6 * this.#world.plan.store.healedMs) / ACTIONS))
      const id = random.pick(IDS)
      actions.push(
        random.chance(0.15) ? app.deleteEntity(this.entity, id).catch(ignoreExpectedError) : this.#add(app, id, token),
      )
    }
    await Promise.all(actions)
  }

  /** Makes a call, and sometimes repeats it so late that its entity may have been deleted and purged. */
  async #add(app: App, id: string, token: number): Promise<void> {
    const random = this.#random
    const handle = app.entity(this.entity, id).withOptions({ idempotencyKey: app.idempotencyKey() })
    const ending = random.pick(['keep', 'wait', 'delete', 'delete', 'reject'] as const)
    for (const delayMs of random.chance(0.5) ? [0, random.between(0, 5_000)] : [0]) {
      await this.#world.sleep(delayMs)
      try {
        const reply = await handle.add(token, ending)
        if (reply !== (this.#replies.get(token) ?? reply)) this.#world.report([`the call ${token} got two replies`])
        this.#replies.set(token, reply)
      } catch (error) {
        if (!(error instanceof RejectedError)) ignoreExpectedError(error)
      }
    }
  }

  async unfinishedWork(app: App): Promise<string[]> {
    for await (const id of app.listEntities(this.entity)) return [`visit/${id} has not expired`]
    const { lag, missed, deadLetters } = await app.consumer(this.consumer).status()
    if (lag + deadLetters.length > 0)
      return [`the consumer of visits has ${JSON.stringify({ lag, missed, deadLetters })}`]
    // With the production period, the run ends before the first cleaning pass.
    if (!('timerIndexPeriodMs' in this.#world.plan.limits)) return []
    for await (const { key } of this.#db.scan({
      prefix: keys.shardRecord({ app: APP, type: 'visit', number: 0 }),
      keysOnly: true,
    }))
      if ((key as RowKey).length > 1) return [`the row ${JSON.stringify(key)} has not been purged`]
    return []
  }

  /** Replays what the consumer has recorded, and compares it with the replies. */
  async verify(app: App): Promise<void> {
    const world = this.#world
    const counts = new Map<number, number>()
    for await (const { key, value: commits } of app.consumer(this.consumer).rows<Recorded[]>()) {
      let count = 0
      for (const [at, { revision, token, isDeletion }] of commits.entries()) {
        if (revision <= (commits[at - 1]?.revision ?? 0))
          world.report([`visit/${key[0]} went back to revision ${revision}`])
        if (token !== null && counts.has(token)) world.report([`the call ${token} ran twice`])
        if (token !== null) counts.set(token, ++count)
        if (isDeletion) count = 0
      }
      if (count > 0) world.report([`the consumer did not see the last deletion of visit/${key[0]}`])
      world.count('entities deleted', commits.filter(({ isDeletion }) => isDeletion).length)
    }
    for (const [token, reply] of this.#replies) {
      if (counts.get(token) !== reply)
        world.report([`the call ${token} got ${reply}, but the consumer counted ${counts.get(token)}`])
    }
  }
}
