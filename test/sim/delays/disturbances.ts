/**
 * The hosts of a cluster, and all that happens to them which should only delay work.
 *
 * - A backlog of other runs takes all slots of the functions or of the tasks, or all permits of a limit, for about 20
 *   s.
 * - A dead backlog has tasks that never get a worker. They share a limit with the scenarios, and do not fit into the
 *   host's memory.
 * - The host that executes functions and tasks shuts down, or the app is paused, for about 20 s.
 * - A takeover, a deploy or a new host moves shards and jobs gracefully, both during those disturbances and between
 *   them.
 * - A small host has one to three slots for each task, a slow network, and tiny budgets for memory, alarms, reports and
 *   commits.
 *
 * No process crashes, because a crash may also repeat an attempt.
 */
import type { App } from '../../../src/app/index.js'
import type { AppLimitName } from '../../../src/app/model/entity/limits.js'
import { pauseApp, resumeApp } from '../../../src/platform/deploy/pause.js'
import type { SimHost } from '../../../src/testing/simulator/hosts/host.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { ownerOf, workerOf } from '../../app/runtime/workflows/fixtures.js'
import { APP } from '../entities/model.js'
import type { World } from '../entities/world.js'
import type { Code } from './code.js'
import { type Job, POOL_CONCURRENCY } from './outside.js'
import type { FunctionScenario } from './scenario.js'

/** Each of these holds up some work for longer than a deadline and the lateness of a message together. */
export const HOLDS = ['busy functions', 'busy tasks', 'busy limit', 'no worker', 'pause'] as const
/** Each of these moves shards or jobs to another host, gracefully. */
export const MOVES = ['takeover', 'deploy', 'scale out'] as const
export const DEAD_BACKLOG = 'dead backlog'

/** The budgets of a host that only decide what it keeps in memory, and how much it does at once. */
export const TINY_BUDGETS: Partial<Record<AppLimitName, readonly number[]>> = {
  pendingTasksMax: [1, 4],
  activationsMax: [2, 8],
  idleMs: [1_000],
  unpackedBytesMax: [1],
  executionBytesMax: [19 * 1024],
  jobBytesMax: [100_000],
  reportsMax: [2],
  inlineWaitersMax: [2],
  bufferedIndexEntriesMax: [2],
  commitRowsMax: [4],
  alarmsMax: [0, 3],
  timerPageEntries: [1],
  replayPageRuns: [1],
}

const HOLD_COUNT = 3
const HOLD_MS = { min: 17_000, max: 20_000 }
const DEAD_RUNS = 12
/** The runs of a backlog take turns, so that none exceeds its timeout, or the grace period of its host. */
const FILLER_MS = 6_000

type Hold = (typeof HOLDS)[number]
type Move = (typeof MOVES)[number]

export interface Disturbances {
  readonly hasDeadBacklog: boolean
  /** They follow each other. A hold begins after its pause, and the moves come during the pause and during the hold. */
  readonly holds: readonly {
    readonly pauseMs: number
    readonly hold: Hold
    readonly durationMs: number
    readonly moveBefore: Move | undefined
    readonly moveDuring: Move | undefined
  }[]
}

export function randomDisturbances(random: SeededRandom, { isSplit }: { isSplit: boolean }): Disturbances {
  const possible = HOLDS.filter((hold) => isSplit || hold !== 'no worker')
  const maybeMove = (chance: number) => (random.chance(chance) ? random.pick(MOVES) : undefined)
  return {
    hasDeadBacklog: random.chance(0.3),
    holds: Array.from({ length: HOLD_COUNT }, (_, at) => ({
      pauseMs: Math.round(random.between(500, at === 0 ? 5_000 : 3_000)),
      hold: random.pick(possible),
      durationMs: Math.round(random.between(HOLD_MS.min, HOLD_MS.max)),
      moveBefore: maybeMove(0.3),
      moveDuring: maybeMove(0.4),
    })),
  }
}

export class Hosts {
  readonly #world: World
  readonly #code: Code
  /** With `isSplit`, one host owns the runs, and another executes their functions and tasks. */
  readonly #isSplit: boolean
  #owners: SimHost[] = []
  #worker: SimHost | undefined
  #app!: App
  #nextFiller = 0

  constructor(world: World, code: Code, { isSplit }: { isSplit: boolean }) {
    this.#world = world
    this.#code = code
    this.#isSplit = isSplit
  }

  async start(caller: Promise<App>): Promise<App> {
    this.#owners = [await this.#addOwner()]
    if (this.#isSplit) this.#worker = await this.#addWorker()
    this.#app = await caller
    return this.#app
  }

  async disturb({ hasDeadBacklog, holds }: Disturbances): Promise<void> {
    const world = this.#world
    if (hasDeadBacklog) await this.#startDeadBacklog()
    for (const { pauseMs, hold, durationMs, moveBefore, moveDuring } of holds) {
      await Promise.all([world.sleep(pauseMs), world.sleep(pauseMs / 2).then(() => this.#move(moveBefore))])
      world.count(`disturbance: ${hold}`)
      const end = await this.#begin(hold, durationMs)
      await Promise.all([world.sleep(durationMs), world.sleep(durationMs / 2).then(() => this.#move(moveDuring))])
      await end?.()
    }
  }

  /** Returns what ends the hold, unless it ends by itself. */
  async #begin(hold: Hold, durationMs: number): Promise<(() => Promise<unknown>) | undefined> {
    const { slots } = this.#code
    const turns = Math.ceil(durationMs / FILLER_MS)
    const job: Job = { site: 'filler', durationMs: durationMs / turns }
    switch (hold) {
      case 'busy functions':
        await this.#fill(slots * turns, 'repairable', job)
        return void (await this.#fill(slots * turns, 'failing', job))
      case 'busy tasks':
        return void (await this.#fill(slots * turns, 'single', job))
      case 'busy limit':
        return void (await this.#fill(Math.min(slots, POOL_CONCURRENCY) * turns, 'single', {
          ...job,
          limits: ['pool'],
        }))
      case 'no worker':
        return this.#removeWorker()
      case 'pause':
        return this.#pause()
    }
  }

  /** Starts a backlog of other runs. */
  async #fill(count: number, workflow: 'repairable' | 'failing' | 'single', job: Job): Promise<void> {
    const scenario: FunctionScenario = {
      kind: 'filler',
      workflow: 'failing',
      script: [],
      input: () => undefined,
      body: (ctx, _, { outside }) => ctx.step('fill', (step) => outside.work(step, job)),
    }
    const start = () => {
      const id = `filler-${this.#nextFiller++}`
      this.#code.register(id, scenario)
      return this.#app.start(workflow, { id, job }, { id })
    }
    await Promise.all(Array.from({ length: count }, start))
  }

  /** These runs share a limit with the scenarios, and their task never gets a worker. */
  async #startDeadBacklog(): Promise<void> {
    this.#world.count(`disturbance: ${DEAD_BACKLOG}`)
    await Promise.all(Array.from({ length: DEAD_RUNS }, () => this.#app.start(this.#code.dead)))
  }

  async #removeWorker(): Promise<() => Promise<void>> {
    await this.#worker?.close()
    this.#worker = undefined
    return async () => {
      this.#worker = await this.#addWorker()
    }
  }

  async #pause(): Promise<() => Promise<unknown>> {
    const { db, process } = this.#app as SimHost
    const context = { db, clock: process.clock, app: APP, pollMs: 500 }
    await pauseApp(context)
    return () => resumeApp(context)
  }

  /** A new host always starts before an old one stops, so that callers never wait for long. */
  async #move(move: Move | undefined): Promise<void> {
    if (move === undefined) return
    this.#world.count(`disturbance: ${move}`)
    const added = await this.#addOwner()
    if (move === 'scale out') return void this.#owners.push(added)
    const old = this.#owners
    this.#owners = [added]
    if (move === 'deploy' && this.#worker !== undefined) {
      old.push(this.#worker)
      this.#worker = await this.#addWorker()
    }
    await Promise.all(old.map((host) => host.close()))
  }

  #addOwner(): Promise<SimHost> {
    const { forOwners, splittable, tasks } = this.#code
    return this.#add([...forOwners, ...(this.#isSplit ? splittable.map(ownerOf) : [...splittable, ...tasks])])
  }

  #addWorker(): Promise<SimHost> {
    const { splittable, tasks } = this.#code
    return this.#add([...splittable.map(workerOf), ...tasks])
  }

  #add(modules: readonly object[]): Promise<SimHost> {
    const { hosts, plan } = this.#world
    const onHit = (name: AppLimitName) => this.#world.count(`budget: ${name}`)
    return hosts.add('host', { name: APP, modules, checkReplay: false, limits: { ...plan.limits, onHit } })
  }
}
