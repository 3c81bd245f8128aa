/**
 * Simulates accounts that pay each other through messages, along with timers, watchers, handlers that throw, and a
 * register. Nodes fail and ranges split, while hosts crash, pause, are partitioned, join and leave. Deploys change the
 * reducers, with or without a higher version, and start with a canary that is removed.
 *
 * Afterwards, everything that callers and watchers observed is compared with everything that the store applied,
 * including rows deleted since:
 *
 * - Entity logs have no gaps, snapshots equal the result of replaying them, and no call ran twice. Every reply and
 *   rejection is in the log, a call that definitely failed had no effect, each caller's calls kept their order, and the
 *   register is linearizable.
 * - Acknowledged state never changed: each snapshot, query and past state equals a replay in which every event has the
 *   reducer of its own release. Only a handler that succeeded raised an entity's version.
 * - Timers fired exactly once and never early, messages arrived exactly once and in order, and the total balance is
 *   unchanged. No timer or message stays pending, even without further calls.
 * - Every value that a watcher received matches the view of the replayed state, event streams have no gaps, and all
 *   watchers caught up.
 * - No host logged an unexpected error or leaked a connection. Some seeds also wait until memory, counters and the
 *   timer index must be empty.
 */
import type { AppLimitName } from '../../../src/app/model/entity/limits.js'
import { readAppRegistry } from '../../../src/app/runtime/routing/directory.js'
import type { Holdfast } from '../../../src/client/types.js'
import type { LimitName } from '../../../src/common/base/limits.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import type { SimHost } from '../../../src/testing/simulator/hosts/host.js'
import { SimHosts } from '../../../src/testing/simulator/hosts/hosts.js'
import { totals } from '../runner/report.js'
import { auditLogs, auditMessages, pendingWorkIn } from './audit.js'
import { Callers } from './callers.js'
import { interruptCommits } from './catalog/faults.js'
import { CatalogWorkload, catalogPlan } from './catalog/workload.js'
import { Fleet, type SimulatedWorkload } from './fleet.js'
import { Ledger } from './ledger.js'
import { ACCOUNTS, APP, definitionsOf, ON_PURPOSE } from './model.js'
import { type EntityPlan, randomEntityPlan } from './plan.js'
import { compareTimers } from './timers.js'
import { Watcher } from './watcher.js'
import { randomAccount, World } from './world.js'

export interface EntityJob {
  readonly seed: number
  /** Number of last events to return. Default 0. */
  readonly keepEvents?: number
}

export interface EntityOutcome {
  readonly seed: number
  readonly hash: string
  /** The first violation found, or null. */
  readonly violation: string | null
  readonly virtualMs: number
  readonly counts: Readonly<Record<string, number>>
  readonly limitsHit: Readonly<Partial<Record<AppLimitName | LimitName, number>>>
  readonly lastEvents: readonly string[]
}

/**
 * All pending work must finish within this time. It is shorter than the production timer index period, because recovery
 * must not depend on the periodic scan.
 */
const SETTLE_MS = 30_000
/** An abandoned poll ends after ten seconds, and its feed after ten more. */
const DRAINED_MS = 30_000
/** A host counts the arguments of a view until 10 s after its last watcher. */
const FEED_KEPT_MS = 13_000
const RUN_MS_MAX = 400_000
const EXPECTED_LINES = [
  new RegExp(`^error: .*(${ON_PURPOSE}|would take \\d+ bytes)`),
  /^warn: the message .* was dead-lettered: (OUTCOME_UNKNOWN|.*; then the onRejected handler)/,
]
const DISCARD_ERRORS = ['OUTCOME_UNKNOWN', 'UNAVAILABLE', 'DEADLINE_EXCEEDED', 'OVERLOADED', 'COMPACTED']
/** The amounts that the first request to an idle app should compare with each limit. Some include that request. */
const IDLE_AMOUNTS = { callerCallsMax: 1, callerBytesMax: 0, hostBytesMax: 0, watchersMax: 1, shardCallsMax: 0 }

/**
 * Runs entities under host and node faults, heals the faults, and checks all guarantees. See `violation` in the result.
 * The accounts, the catalog and the programs of timers each get a cluster of their own.
 */
export async function simulateEntities(job: EntityJob): Promise<EntityOutcome> {
  const accounts = await simulateAccounts(job)
  if (accounts.violation !== null) return accounts
  const outcome = joinOutcomes(accounts, await simulateCatalog(job))
  return { ...outcome, violation: outcome.violation ?? (await compareTimers(job.seed)) }
}

/** Returns the outcome of a seed that has run two clusters, of which the first has passed. */
export function joinOutcomes(first: EntityOutcome, second: EntityOutcome): EntityOutcome {
  return {
    ...second,
    hash: `${first.hash}/${second.hash}`,
    virtualMs: first.virtualMs + second.virtualMs,
    counts: Object.fromEntries(totals([first.counts, second.counts])),
    limitsHit: Object.fromEntries(totals([first.limitsHit, second.limitsHit])),
    lastEvents: [...(second.violation === null ? first.lastEvents : []), ...second.lastEvents],
  }
}

export function simulateCatalog(job: EntityJob): Promise<EntityOutcome> {
  let removeHook = () => {}
  const outcome = simulateApp(job, catalogPlan(randomEntityPlan(job.seed), job.seed), (world) => {
    removeHook = interruptCommits(world)
    return new CatalogWorkload(world)
  })
  return outcome.finally(() => removeHook())
}

function simulateAccounts(job: EntityJob): Promise<EntityOutcome> {
  return simulateApp(job, randomEntityPlan(job.seed), (world) => {
    const definitions = definitionsOf.bind(null, world)
    return { definitions, randomEntity: randomAccount, run: (fleet) => new Run(world, fleet).run() }
  })
}

export async function simulateApp(
  { seed, keepEvents = 0 }: EntityJob,
  plan: EntityPlan,
  modelOf: (world: World) => SimulatedWorkload & { run(fleet: Fleet): Promise<void> },
): Promise<EntityOutcome> {
  const cluster = new SimCluster({ ...plan.store, seed, keepEvents })
  const world = new World(plan, new SimHosts(cluster))
  const model = modelOf(world)
  const fleet = new Fleet(world, model)
  await cluster.start()
  await cluster.run(() => model.run(fleet), RUN_MS_MAX).catch((error) => cluster.report(error.stack))
  const { trace, violations, nowMs } = cluster
  const stats = { virtualMs: nowMs, counts: world.counts, limitsHit: fleet.limitsHit }
  return { seed, hash: trace.hash, violation: violations[0] ?? null, ...stats, lastEvents: trace.last }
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
    this.#watchers = [
      new Watcher(world, 'values'),
      new Watcher(world, 'values', 'patches'),
      new Watcher(world, 'events'),
    ]
  }

  async run(): Promise<void> {
    const world = this.#world
    const app = await this.#fleet.start()
    const watching = new AbortController()
    for (const watcher of this.#watchers) world.spawn(watcher.run(app, watching.signal))
    world.spawn(this.#callers.run())
    world.spawn(this.#discardMessages(app))
    await this.#fleet.run(this.#db)
    await this.#fleet.stopSomeHosts()
    await this.#settleAndAudit()
    watching.abort()
    if (world.plan.checksForLeaks) await this.#checkForLeaks(app)
    await Promise.all(ACCOUNTS.map((type) => app.entity(type, '0').withOptions({ timeout: SETTLE_MS }).query('shown')))
    await this.#fleet.finish(this.#db, EXPECTED_LINES)
  }

  /** Acts as an operator who gives up on waiting messages. */
  async #discardMessages(app: SimHost): Promise<void> {
    const world = this.#world
    const random = world.cluster.random.fork('discards')
    if (random.chance(0.5)) return
    while (!world.isHealed) {
      const [sender, receiver] = [randomAccount(random), randomAccount(random)]
      const to = random.pick([receiver.type, `${receiver.type}/${receiver.id}`])
      await app.discardWaitingMessages(sender.type, sender.id, { to }).catch((error) => {
        if (!DISCARD_ERRORS.includes(error.code)) throw error
      })
      await world.sleep(random.between(0, 1_000))
    }
  }

  /**
   * Waits until no work is pending, then audits. It inspects the store directly, because a request would load entities
   * that are supposed to be loaded by their timers.
   */
  async #settleAndAudit(): Promise<void> {
    const world = this.#world
    const untilMs = world.cluster.nowMs + SETTLE_MS
    for (let pauseMs = 1_500; ; pauseMs += 250) {
      await world.sleep(pauseMs)
      const ledger = new Ledger(world.cluster)
      const outstanding = [
        ...(this.#callers.isWaiting ? ['a call has not ended'] : []),
        ...ledger.suspended.map(({ shard, id }) => `${shard.type}/${id} is suspended`),
        ...pendingWorkIn(ledger),
        ...this.#watchers.flatMap((watcher) => [...watcher.lag(ledger)]),
      ]
      if (outstanding.length === 0 || world.cluster.nowMs > untilMs) return this.#audit(ledger, outstanding)
    }
  }

  #audit(ledger: Ledger, outstanding: readonly string[]): void {
    const world = this.#world
    world.report(auditLogs(ledger, world.plan))
    world.report(this.#callers.audit(ledger))
    for (const watcher of this.#watchers) world.report(watcher.audit(ledger))
    world.report(outstanding.map((what) => `${SETTLE_MS} ms after the last fault ${what}`))
    world.report(auditMessages(ledger))
    world.count('messages dead-lettered', ledger.deadLetters.size)
    for (const shardRecords of ledger.shardRecords)
      world.count('takeovers', new Set(shardRecords.map(({ claimId }) => claimId)).size - 1)
    for (const { fired, settled, isDiscarded, trimmedMs } of [...ledger.logs.values()].flatMap(
      ({ commits }) => commits,
    )) {
      world.count('commits')
      if (fired !== undefined) world.count('timers')
      if (settled !== undefined) world.count('messages')
      if (isDiscarded) world.count('messages discarded')
      if (Number.isFinite(trimmedMs)) world.count('commits trimmed')
    }
  }

  async #checkForLeaks(app: SimHost): Promise<void> {
    const world = this.#world
    await world.sleep(DRAINED_MS)
    world.count('checks for leaks')
    world.report(
      new Ledger(world.cluster).inTimerIndex.map((name) => `the idle entity ${name} still has a timer index entry`),
    )
    const { hosts } = await readAppRegistry(this.#db, APP)
    for (const { endpoint, host } of world.hosts.all.filter(({ state, host }) => state === 'up' && host !== null)) {
      const activations = hosts.get(host!)?.activations
      if (activations !== 0) world.cluster.report(`while idle, ${endpoint} keeps ${activations} entities in memory`)
    }
    this.#fleet.peaks.clear()
    for (const handle of ACCOUNTS.flatMap((type) => ['0', '1', '2'].map((id) => app.entity(type, id)))) {
      await handle.query('shown')
      for await (const _ of handle.watch('shown')) break
      await world.sleep(FEED_KEPT_MS)
    }
    for (const [limit, amount] of Object.entries(IDLE_AMOUNTS)) {
      const peak = this.#fleet.peaks.get(limit as AppLimitName) ?? 0
      if (peak !== amount) world.cluster.report(`while idle, ${peak} is counted against ${limit}, not ${amount}`)
    }
  }
}
