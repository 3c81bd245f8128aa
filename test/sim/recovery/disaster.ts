import assert from 'node:assert/strict'
import { encodeKey } from '../../../src/client/data/keys.js'
import type { Holdfast } from '../../../src/client/index.js'
import { voterNodes } from '../../../src/common/base/descriptor.js'
import { HoldfastError } from '../../../src/common/base/errors.js'
import type { Logger } from '../../../src/common/base/ports.js'
import { contains } from '../../../src/common/base/span.js'
import { findGapOrOverlap } from '../../../src/testing/simulator/checkers/spans.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { descriptorsOf } from '../../../src/testing/simulator/health.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'

/** Matches what a node logs in the middle of a recovery step, which is the most dangerous time for a crash. */
const RECOVERY_STEP_MESSAGE = /^(recovering from a lost majority|replica removed|range recovered|split)/
const TOPOLOGIES = [
  { nodes: 3, replicas: 3 },
  { nodes: 5, replicas: 5 },
  { nodes: 5, replicas: 3 },
]

/**
 * One randomised test of recovery from a lost majority.
 *
 * While ranges split, lag and replace replicas, a majority of one range's voters is lost for good. An operator then
 * recovers the cluster, while survivors lose power and the command is sometimes interrupted. Clients write throughout.
 * `run` rejects if a write is applied twice, is lost although a survivor had it, or is lost without being reported.
 */
export class Disaster {
  /** The notable situations that occurred in this run, for the summary. */
  readonly situations = new Set<string>()
  readonly #random: SeededRandom
  readonly #cluster: SimCluster
  /**
   * The version at which each key was incremented, or null if that was not acknowledged. Each key gets only one call.
   */
  readonly #versions = new Map<string, number | null>()
  #survivors: readonly number[] = []
  #crashesLeft = 0
  #pauseMs: number | null = 20

  constructor(seed: number, logger?: Logger) {
    const random = new SeededRandom(`disaster ${seed}`)
    this.#random = random
    this.#cluster = new SimCluster({
      seed,
      ...random.pick(TOPOLOGIES),
      syncMsMax: random.pick([1, 5, 20]),
      rare: { 'log cut early': random.pick([0, 1]), 'late checkpoint': 0.3, 'early sync': 0.01 },
      logger: {
        log: (level, message, fields) => {
          logger?.log(level, message, { ms: this.#cluster.nowMs, ...fields })
          if (RECOVERY_STEP_MESSAGE.test(message)) this.#maybeCrash()
        },
      },
    })
  }

  run(): Promise<void> {
    // A violation stops virtual time and so causes other errors. Report it in preference to them.
    return this.#runSteps().finally(() => assert.deepEqual(this.#cluster.violations, []))
  }

  async #runSteps(): Promise<void> {
    const cluster = this.#cluster
    await cluster.start()
    const db = cluster.client()
    const clients = Promise.all([this.#write(db), this.#write(cluster.client()), this.#split(db)])
    const lost = await this.#loseMajority()
    const survivingKeys = this.#keysOnSurvivors()
    this.#pauseMs = 200
    await this.#recover(lost)
    const before = this.#versions.size
    await cluster.runWhile(() => this.#versions.size < before + 10, 20_000)
    this.#pauseMs = null
    await cluster.run(() => clients)
    const recoveredValues = await this.#check(db, survivingKeys)

    for (const id of this.#survivors) this.#reboot(id)
    await cluster.run(() => db.cluster.split('5 afterwards', { timeout: 30_000 }))
    assert.deepEqual(await this.#read(db), recoveredValues, 'a power cut after the recovery must not change the data')
    await this.#rejoinLostNodes(lost)
    const isReplicated = () =>
      cluster.whyNotRecovered === null &&
      [...descriptorsOf(cluster.nodes).values()].every((each) => voterNodes(each).length >= 3)
    for (let seconds = 0; !isReplicated(); seconds++) {
      assert(seconds < 120, `the ranges did not return to three replicas: ${cluster.whyNotRecovered}`)
      await cluster.runFor(1_000)
    }
    cluster.crash(this.#survivors[0]!)
    assert.deepEqual(await this.#read(db), recoveredValues, 'the new replicas must have the same data')
  }

  async #write(db: Holdfast): Promise<void> {
    while (this.#pauseMs !== null) {
      const key = `${this.#random.below(1_000)}/${this.#versions.size}`
      this.#versions.set(key, null)
      const result = await db
        .batch([{ increment: key, by: 1 }], { timeout: this.#random.pick([500, 20_000]) })
        .catch(() => null)
      this.#versions.set(key, result?.version ?? null)
      await this.#sleep(this.#pauseMs ?? 0)
    }
  }

  async #split(db: Holdfast): Promise<void> {
    for (let left = 8; left > 0 && this.#pauseMs !== null; left--) {
      await this.#sleep(this.#random.below(1_200))
      await db.cluster.split(`${this.#random.below(1_000)}`).catch(() => null)
    }
  }

  /** Disturbs one node, then takes down a majority of the voters of a random range. Returns the lost nodes. */
  async #loseMajority(): Promise<readonly number[]> {
    const [cluster, random] = [this.#cluster, this.#random]
    const replicas = () => cluster.nodes.flatMap(({ store }) => [...(store?.replicas ?? [])])
    await cluster.runFor(random.below(1_500))
    const { id, endpoint } = random.pick(cluster.nodes)
    const disturbance = random.pick(['down', 'cut off', 'wiped', 'catching up', 'splitting', 'decommissioning'])
    if (disturbance === 'wiped') cluster.wipe(id)
    else if (disturbance === 'cut off')
      for (const other of cluster.nodes) cluster.network.block(endpoint, other.endpoint)
    else if (disturbance === 'decommissioning')
      await cluster.run(() =>
        cluster
          .client()
          .cluster.decommission(id)
          .catch(() => null),
      )
    else if (disturbance !== 'splitting') cluster.crash(id)
    if (disturbance !== 'decommissioning') await cluster.runFor(random.below(2_500))
    if (disturbance === 'wiped' || disturbance === 'catching up') cluster.restart(id)
    const isJoint = () => replicas().some(({ raft }) => raft.configuration.outgoing.length > 0)
    const count = replicas().length
    if (disturbance === 'wiped' || disturbance === 'decommissioning') await cluster.runWhile(() => !isJoint(), 5_000)
    if (disturbance === 'splitting') await cluster.runWhile(() => replicas().length === count, 1_500)
    await cluster.runFor(disturbance === 'catching up' ? random.below(500) : random.pick([0, 0, 3, 30]))
    if (isJoint()) this.situations.add('a joint change')

    const { replicas: members } = random.pick([...descriptorsOf(cluster.nodes).values()])
    const voters = [...new Set(members.filter(({ role }) => role !== 'learner').map(({ node }) => node as number))]
    const lostCount = Math.min(cluster.nodes.length - 1, (voters.length >> 1) + random.pick([1, 1, 2]))
    const lost = Array.from({ length: lostCount }).flatMap(() => voters.splice(random.below(voters.length), 1))
    this.#survivors = cluster.nodes.map((node) => node.id).filter((each) => !lost.includes(each))
    await cluster.runWhile(() => cluster.node(id).isBlank, 1_000)
    for (const each of lost) cluster[random.pick(['crash', 'switchOff'] as const)](each)
    cluster.network.healAll()
    if (random.chance(0.1)) this.#loseState(random.pick(this.#survivors))
    for (const each of this.#survivors) if (!cluster.node(each).isUp || random.chance(0.3)) this.#reboot(each)
    await cluster.runFor(3_000)
    return lost
  }

  #loseState(id: number): void {
    this.#cluster.crash(id)
    this.#cluster.node(id).loseState()
    this.situations.add('a survivor without state')
  }

  /** The acknowledged keys that a survivor has applied. */
  #keysOnSurvivors(): ReadonlySet<string> {
    const replicas = this.#survivors.flatMap((id) => [...this.#cluster.node(id).store!.replicas])
    const isApplied = (key: string, version: number) =>
      replicas.some((each) => each.hasState && each.clock >= version && contains(each.descriptor.span, encodeKey(key)))
    return new Set(
      [...this.#versions].flatMap(([key, version]) => (version !== null && isApplied(key, version) ? [key] : [])),
    )
  }

  async #recover(lost: readonly number[]): Promise<void> {
    const [cluster, random] = [this.#cluster, this.#random]
    const operator = cluster.client().cluster
    const { spans } = await cluster.run(() => operator.planRecovery(), 100_000)
    if (spans.some(({ source }) => source === null)) this.situations.add('keys without a copy')
    if (new Set(spans.map(({ source }) => source?.node)).size > 1) this.situations.add('several sources')
    this.#crashesLeft = random.below(4)
    for (let tries = 0; ; tries++) {
      const abort = new AbortController()
      if (tries < 2 && random.chance(0.4)) void this.#sleep(random.below(6_000)).then(() => abort.abort())
      const outcome = await cluster.run(
        () => operator.recover({ lost }, { signal: abort.signal }).catch((error: unknown) => error),
        300_000,
      )
      if (!(outcome instanceof Error) || outcome.message.includes('nothing to recover')) break
      if (tries > 8 || !(outcome instanceof HoldfastError) || !['CANCELLED', 'UNAVAILABLE'].includes(outcome.code))
        throw outcome
      this.situations.add('an interruption')
      await cluster.runFor(1_000)
    }
    this.#crashesLeft = 0
  }

  #maybeCrash(): void {
    if (this.#crashesLeft === 0 || !this.#random.chance(0.2)) return
    this.#crashesLeft--
    this.situations.add('a crash during a recovery step')
    void this.#sleep(this.#random.next() * this.#random.pick([3, 40])).then(() =>
      this.#reboot(this.#random.pick(this.#survivors)),
    )
  }

  async #check(db: Holdfast, survivingKeys: ReadonlySet<string>): Promise<readonly unknown[]> {
    const cluster = this.#cluster
    const values = await this.#read(db)
    const losses = this.#survivors.map((id) => cluster.node(id).recoveries.flatMap((record) => record.losses))
    for (const [at, [key, version]] of [...this.#versions].entries()) {
      assert.equal(values[at] ?? 1, 1, `${key} was incremented more than once`)
      if (version === null || values[at] === 1) continue
      this.situations.add('a lost write')
      assert(!survivingKeys.has(key), `${key} is missing, although a survivor had it`)
      const isReported = losses.every((recorded) =>
        recorded.some(({ span, after }) => after < version && contains(span, encodeKey(key))),
      )
      assert(isReported, `${key} is missing, but not every survivor has recorded the loss`)
    }
    assert.equal(findGapOrOverlap([...descriptorsOf(cluster.nodes).values()]), null)
    return values
  }

  async #rejoinLostNodes(lost: readonly number[]): Promise<void> {
    const cluster = this.#cluster
    const rejected = new Set<number>()
    cluster.onRejected = ({ id }) => rejected.add(id)
    for (const id of lost) cluster.restart(id)
    assert(
      await cluster.runWhile(() => rejected.size < lost.length, 5_000),
      'a node that was declared lost was not rejected',
    )
    for (const id of lost) await cluster.run(() => cluster.rejoin(id))
    const hasRejoined = (id: number) => cluster.node(id).isAcceptedByAllPeers && cluster.node(id).recoveries.length > 0
    assert(
      await cluster.runWhile(() => !lost.every(hasRejoined), 10_000),
      'a rejoined node was not accepted, or has no record of the recovery',
    )
  }

  #read(db: Holdfast): Promise<readonly unknown[]> {
    return this.#cluster.run(async () => {
      const found = new Map<unknown, unknown>()
      for await (const { key, value } of db.scan({ timeout: 30_000 })) found.set(key, value)
      return [...this.#versions.keys()].map((key) => found.get(key))
    })
  }

  #reboot(id: number): void {
    this.#cluster.crash(id)
    this.#cluster.restart(id)
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#cluster.scheduler.schedule(ms, resolve, true))
  }
}
