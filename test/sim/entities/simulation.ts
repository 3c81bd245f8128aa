import type { Holdfast } from '../../../src/client/types.js'
import type { AppLimitName } from '../../../src/app/entity/limits.js'
import { readAppRegistry } from '../../../src/app/host/routing/directory.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import type { SimHost } from '../../../src/testing/simulator/hosts/host.js'
import { SimHosts } from '../../../src/testing/simulator/hosts/hosts.js'
import { auditLogs, auditMessages, owedIn } from './audit.js'
import { Callers } from './callers.js'
import { Fleet, type Model } from './fleet.js'
import { Ledger } from './ledger.js'
import { ACCOUNTS, APP, definitionsOf, ON_PURPOSE } from './model.js'
import { drawEntityPlan, type EntityPlan } from './plan.js'
import { Watcher } from './watcher.js'
import { drawAccount, World } from './world.js'

export interface EntityJob {
  readonly seed: number
  /** Number of last events to return. Default 0. */
  readonly keepEvents?: number
}

export interface EntityOutcome {
  readonly seed: number
  readonly hash: string
  /** The first one; null: there was none. */
  readonly violation: string | null
  readonly virtualMs: number
  readonly counts: Readonly<Record<string, number>>
  readonly limitsHit: Readonly<Partial<Record<AppLimitName, number>>>
  readonly lastEvents: readonly string[]
}

/** By then nothing may be owed. Less than the wake period of production, which must not be needed for that. */
const REST_MS = 30_000
/** A poll that was left behind ends after ten seconds, and its feed after ten more. */
const DRAINED_MS = 30_000
/** A host counts the arguments of a view until 10 s after its last watcher. */
const FEED_KEPT_MS = 13_000
const RUN_MS_MAX = 400_000
const EXPECTED_LINES = [new RegExp(`^error: .*(${ON_PURPOSE}|would take \\d+ bytes|is parked after)`)]
/** What the first request after a time of rest finds, itself included where it counts. */
const AMOUNTS_AT_REST = { callerCallsMax: 1, callerBytesMax: 0, hostBytesMax: 0, watchersMax: 1, shardCallsMax: 0 }

/** Runs entities under faults of hosts and nodes, heals all, and checks. What it finds is in `violation`. */
export function simulateEntities(job: EntityJob): Promise<EntityOutcome> {
  return simulateApp(job, drawEntityPlan(job.seed), (world) => {
    const runs = definitionsOf.bind(null, world.plan)
    return { runs, drawEntity: drawAccount, run: (fleet) => new Run(world, fleet).run() }
  })
}

export async function simulateApp(
  { seed, keepEvents = 0 }: EntityJob,
  plan: EntityPlan,
  modelOf: (world: World) => Model & { run(fleet: Fleet): Promise<void> },
): Promise<EntityOutcome> {
  const cluster = new SimCluster({ ...plan.store, seed, keepEvents })
  const world = new World(plan, new SimHosts(cluster))
  const model = modelOf(world)
  const fleet = new Fleet(world, model)
  await cluster.start()
  await cluster.run(() => model.run(fleet), RUN_MS_MAX).catch((error) => cluster.report(error.stack))
  const { trace, violations, nowMs } = cluster
  const figures = { virtualMs: nowMs, counts: world.counts, limitsHit: fleet.limitsHit }
  return { seed, hash: trace.hash, violation: violations[0] ?? null, ...figures, lastEvents: trace.last }
}

class Run {
  readonly #world: World
  readonly #fleet: Fleet
  readonly #db: Holdfast
  readonly #callers: Callers
  readonly #watchers: readonly Watcher[]

  constructor(world: World, fleet: Fleet) {
    this.#world = world
    this.#fleet = fleet
    this.#db = world.cluster.client()
    this.#callers = new Callers(world)
    this.#watchers = (['values', 'patches', 'events'] as const).map((as) => new Watcher(world, as))
  }

  async run(): Promise<void> {
    const world = this.#world
    const app = await this.#fleet.start()
    const watching = new AbortController()
    for (const watcher of this.#watchers) world.spawn(watcher.run(app, watching.signal))
    world.spawn(this.#callers.run())
    await this.#fleet.run(this.#db)
    await this.#fleet.thinOut()
    await this.#comeToRest(app)
    watching.abort()
    if (world.plan.drains) await this.#checkDrained(app)
    await Promise.all(ACCOUNTS.map((kind) => app.entity(kind, '0').withOptions({ timeout: REST_MS }).query('shown')))
    await this.#fleet.finish(this.#db, EXPECTED_LINES)
  }

  /** It looks into the store from outside: a request would wake the entities that have to wake by themselves. */
  async #comeToRest(app: SimHost): Promise<void> {
    const world = this.#world
    const untilMs = world.cluster.nowMs + REST_MS
    for (let pauseMs = 1_500; ; pauseMs += 250) {
      await world.sleep(pauseMs)
      const ledger = new Ledger(world.cluster)
      const unrest = [
        ...(this.#callers.isWaiting ? ['a call has not ended'] : []),
        ...ledger.parked.map(({ shard, id }) => `${shard[1]}/${id} is parked`),
        ...owedIn(ledger),
        ...this.#watchers.flatMap((watcher) => [...watcher.lag(ledger)]),
      ]
      if (unrest.length === 0 || world.cluster.nowMs > untilMs) return this.#audit(ledger, unrest)
      // Tried again in the next round.
      for (const { shard, id } of ledger.parked) app.resumeEntity(shard[1], id).catch(() => {})
    }
  }

  #audit(ledger: Ledger, unrest: readonly string[]): void {
    const world = this.#world
    world.report(auditLogs(ledger, world.plan))
    world.report(this.#callers.audit(ledger))
    for (const watcher of this.#watchers) world.report(watcher.audit(ledger))
    world.report(unrest.map((what) => `${REST_MS} ms after the last fault ${what}`))
    world.report(auditMessages(ledger))
    world.count('messages set aside', ledger.aside.size)
    for (const heads of ledger.heads) world.count('takeovers', new Set(heads.map(({ claimId }) => claimId)).size - 1)
    for (const { fired, settled, trimmedMs } of [...ledger.logs.values()].flatMap(({ commits }) => commits)) {
      world.count('commits')
      if (fired !== undefined) world.count('timers')
      if (settled !== undefined) world.count('messages')
      if (Number.isFinite(trimmedMs)) world.count('commits trimmed')
    }
  }

  async #checkDrained(app: SimHost): Promise<void> {
    const world = this.#world
    await world.sleep(DRAINED_MS)
    world.count('checks for leaks')
    world.report(new Ledger(world.cluster).waking.map((name) => `at rest ${name} keeps its wake row`))
    const { hosts } = await readAppRegistry(this.#db, APP)
    for (const { place, host } of world.hosts.all.filter(({ state, host }) => state === 'up' && host !== null)) {
      const residents = hosts.get(host!)?.activations
      if (residents !== 0) world.cluster.report(`at rest ${place} keeps ${residents} entities in memory`)
    }
    this.#fleet.peaks.clear()
    for (const handle of ACCOUNTS.flatMap((kind) => ['0', '1', '2'].map((id) => app.entity(kind, id)))) {
      await handle.query('shown')
      for await (const _ of handle.watch({ view: ['shown'] })) break
      await world.sleep(FEED_KEPT_MS)
    }
    for (const [limit, amount] of Object.entries(AMOUNTS_AT_REST)) {
      const peak = this.#fleet.peaks.get(limit as AppLimitName) ?? 0
      if (peak !== amount) world.cluster.report(`at rest ${peak} is counted against ${limit}, not ${amount}`)
    }
  }
}
