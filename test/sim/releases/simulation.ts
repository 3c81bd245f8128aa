/**
 * Takes an app through a random history of releases, while values enter and leave its runs by every path.
 *
 * A simulated team adds versions, rolls them back, and leaves out old versions for a while. Some new versions are
 * broken: they receive starts by definition and by name, throw before their first step, and are then rolled back or
 * fixed. Hosts are replaced one by one, and crash or pause meanwhile.
 *
 * Two endless subscriptions live through all releases, one of them with a round for each month. The team changes them
 * without a new version. It adds patches, and deprecates and deletes them once the counts of open runs allow that. It
 * also adds an optional field, and changes `onFailure` and the timeouts.
 *
 * Values reach a function, a graph and an `fn` by every path in `paths.ts`, often from a caller with older definitions.
 * The starts that give a result are made both with and without an input. Each schema stamps its output with its version
 * and a serial number, and some versions turn euros into cents. Each result names the version that has produced it.
 *
 * - Code gets only complete values that its own version has parsed, and inputs that were made for that version.
 * - A caller or parent that starts a run by its definition gets a result of that definition's version. That also holds
 *   after a rollback, for a successor, and after a retry of a failed run or of a refused child. A start that joins an
 *   open run may meet another version.
 * - A run's version never changes after its first turn, in any round.
 * - Every replay and attempt gets the same values, and none is converted twice.
 * - The steps of one month get the same answer from each patch, on every host.
 * - A round has the options of the code that took its first turn. A changed `runTimeout` counts from that round, and an
 *   unchanged one keeps its deadline. An added field reaches all later rounds, also through a rollback.
 * - Every value arrives and every run finishes under the last release, without a repair of what a release has stalled.
 *
 * The store is one healthy node, which keeps a seed cheap. Consecutive seeds share the paths among them, and `--ci`
 * fails if a path, a fault or a kind of release never occurs.
 */
import type { App } from '../../../src/app/index.js'
import { healthyLink } from '../../../src/testing/simulator/world/network.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import type { Fleet } from '../entities/fleet.js'
import { ON_PURPOSE } from '../entities/model.js'
import { type EntityPlan, LARGE_CACHES } from '../entities/plan.js'
import { type EntityJob, type EntityOutcome, simulateApp } from '../entities/simulation.js'
import type { World } from '../entities/world.js'
import { kindOfQueue, OrderedWorkload } from '../workflows/ordered.js'
import { settles } from '../workflows/simulation.js'
import { Code, TARGETS, type Target } from './code.js'
import { Oracle } from './oracle.js'
import { PATHS, PATHS_TO_BROKEN_VERSION, type Path } from './paths.js'
import { MONTHLY_RUN, RoundAudit } from './round-audit.js'
import { type Assignment, Sender, type SenderDeps } from './sender.js'
import { Team } from './team.js'

export const FAULTS = ['crash', 'pause', 'zombie', 'deaf to nodes'] as const

/** About the time from one release to the next. Faults are injected, and paths begin, for as long as the releases take. */
const RELEASE_MS = 2_600
/** The runs that live through all releases. One has a loop within its rounds, which a patch must reach too. */
const ENDLESS_RUNS = [
  { id: MONTHLY_RUN, monthsPerRound: 1, delayMs: 0 },
  { id: 'endless-quarterly', monthsPerRound: 3, delayMs: 300 },
]
/** So many consecutive seeds share the paths among them. */
const SEEDS_FOR_ALL_PATHS = 6
/** One in so many seeds also has ordered starts. Their limiters' shards make a seed slower. */
const SEEDS_PER_ORDERED = 5
const SETTLE_TIMEOUT_MS = 40_000
const EXPECTED_LINES = [
  new RegExp(ON_PURPOSE),
  /^warn: .* is stuck/,
  /^warn: .* the run has ended with \d+ unread signals/,
  /^warn: task .*(ignores ctx.signal|after its host had closed)/,
  /^warn: a task of .* succeeded, but (the|its) result/,
]

/** Most histories are short, because starting hosts is the greatest cost of a seed. */
const releasesOf = (seed: number) => (seed % 7 === 0 ? 6 : 3)

/** The store is one healthy node. Other simulations cover its faults, and this one needs many cheap seeds. */
export function randomReleasePlan(seed: number): EntityPlan {
  const random = new SeededRandom(seed).fork('release plan')
  const store = {
    nodes: 1,
    ranges: 1,
    clients: 0,
    thinkMsMax: 0,
    faults: [],
    healedMs: releasesOf(seed) * RELEASE_MS,
    clockOffsetsMs: [0],
    syncMsMax: 2,
    quality: { ...healthyLink, jitterMs: random.pick([0.2, 15]) },
    limits: LARGE_CACHES,
  }
  return {
    store,
    hosts: 2,
    hostFaults: ['crash', ...FAULTS],
    faultGapMs: random.pick([3_000, 10_000]),
    isLong: false,
    deploys: true,
    raisesVersion: true,
    checksForLeaks: false,
    checkReplay: random.chance(0.2),
    shards: 1,
    retentionMs: 0,
    thinkMs: 0,
    limits: {
      // Most releases are replaced sooner than a run would notice, by default, that no host has its code.
      ...(random.chance(0.7) && { noWorkerMs: 500 }),
      // A function's jobs go to another host, which may have another release, only while its run's owner is full.
      ...(seed % 5 === 2 && { jobBytesMax: 1 }),
    },
  }
}

export function simulateReleases(job: EntityJob): Promise<EntityOutcome> {
  return simulateApp(job, randomReleasePlan(job.seed), (world) => new Simulation(world, job.seed))
}

class Simulation {
  readonly #world: World
  readonly #random: SeededRandom
  readonly #oracle: Oracle
  readonly #rounds: RoundAudit
  readonly #code: Code
  readonly #ordered: OrderedWorkload | null
  readonly #team: Team
  readonly #releases: number
  readonly #paths: readonly (readonly [string, Path])[]
  readonly #scheduledTarget: Target
  /** The ids of the senders that still have something to do. */
  readonly #busy = new Set<string>()

  constructor(world: World, seed: number) {
    this.#world = world
    this.#releases = releasesOf(seed)
    this.#paths = Object.entries(PATHS).filter((_, index) => (seed + index) % SEEDS_FOR_ALL_PATHS === 0)
    this.#random = world.cluster.random.fork('paths')
    this.#oracle = new Oracle(world)
    this.#rounds = new RoundAudit(world)
    this.#scheduledTarget = this.#random.pick(TARGETS)
    const hasOrdered = seed % SEEDS_PER_ORDERED === 0
    this.#ordered = hasOrdered
      ? new OrderedWorkload(world, { kind: kindOfQueue(seed), bursts: 3, runsPerBurst: 3 })
      : null
    this.#code = new Code(
      { oracle: this.#oracle, rounds: this.#rounds },
      {
        shards: world.plan.shards,
        scheduledTarget: this.#scheduledTarget,
        ordered: this.#ordered,
      },
    )
    this.#team = new Team(world, this.#oracle, this.#code)
  }

  definitions(): object[] {
    return this.#code.modulesOf(this.#team.history[0]!)
  }

  randomEntity(): { type: string; id: string } {
    return { type: 'subscription', id: MONTHLY_RUN }
  }

  /** Nobody repairs a run that a release has stalled. The last release alone must let them all finish. */
  async run(fleet: Fleet): Promise<void> {
    const world = this.#world
    const db = world.cluster.client()
    const app = await fleet.start()
    const deps = { world, app, oracle: this.#oracle, code: this.#code, team: this.#team }
    this.#startSenders(deps)
    this.#whileBusy('the rounds', this.#rounds.follow(db))
    const ordered = this.#ordered
    if (ordered !== null) this.#whileBusy('the ordered runs', ordered.drive(app))
    await fleet.run(db, () => this.#team.work(fleet, app, this.#releases, () => this.#sendToBrokenVersion(deps)))
    this.#oracle.isOver = true
    if (!(await settles(world, app, ordered === null ? [this] : [this, ordered], SETTLE_TIMEOUT_MS))) return
    ordered?.verify()
    await fleet.finish(db, EXPECTED_LINES)
  }

  async unfinishedWork(app: App): Promise<string[]> {
    const work = this.#oracle.missingTickets.map((ticket) => `${ticket} has not arrived`)
    work.push(...[...this.#busy].map((id) => `the sender of ${id} still waits`))
    for (const workflow of [...TARGETS, 'relay', 'fanout']) {
      for await (const { id, status } of app.listRuns({ workflow })) {
        if (status !== 'running' && status !== 'stuck') continue
        const { steps, version } = await app.getRun(workflow, id).describe()
        const errors = steps.flatMap(({ error }) => error ?? [])
        work.push(`${workflow}/${id} is ${status} on version ${version} [${errors}]`)
      }
    }
    return work
  }

  #whileBusy(id: string, work: Promise<unknown>): void {
    this.#busy.add(id)
    this.#world.spawn(work.then(() => this.#busy.delete(id)))
  }

  #startSenders(deps: SenderDeps): void {
    const random = this.#random
    for (const { id, monthsPerRound, delayMs } of ENDLESS_RUNS) {
      const take = (sender: Sender) => sender.start({ months: null, monthsPerRound })
      this.#startSender(deps, { id, target: 'subscription', name: 'an endless run', delayMs }, { take })
    }
    for (const [name, path] of this.#paths) {
      const isScheduled = name === 'a start by a schedule'
      const id = isScheduled ? 'scheduled' : idOf(name)
      const target = isScheduled ? this.#scheduledTarget : random.pick(path.targets)
      this.#startSender(deps, { id, target, name, delayMs: random.between(0, this.#world.plan.store.healedMs) }, path)
    }
  }

  #sendToBrokenVersion(deps: SenderDeps): void {
    for (const name of PATHS_TO_BROKEN_VERSION) {
      const id = idOf(`${name} to release ${this.#team.history.length}`)
      this.#startSender(
        deps,
        { id, target: 'subscription', name, delayMs: 0, release: this.#team.current },
        PATHS[name]!,
      )
    }
  }

  #startSender(
    deps: SenderDeps,
    { name, delayMs, ...assignment }: Omit<Assignment, 'hasInput'> & { name: string; delayMs: number },
    { take, lacksInput }: Omit<Path, 'targets'>,
  ): void {
    const { id, target } = assignment
    const send = async () => {
      await this.#world.sleep(delayMs)
      const sender = new Sender(deps, { ...assignment, hasInput: !lacksInput })
      await take(sender)
      await sender.awaitResult()
      if (lacksInput) this.#world.count(`path: ${name}`)
    }
    if (!lacksInput) this.#oracle.expectArrival(id, name)
    const sent = send().catch((cause) => {
      throw new Error(`${name} to ${target} has failed: ${cause.code} ${cause.details ?? cause.message}`, { cause })
    })
    this.#whileBusy(id, sent)
  }
}

function idOf(name: string): string {
  return name.replaceAll(/,? /g, '-')
}
