import assert from 'node:assert/strict'
import { voterNodes } from '../../../src/common/base/descriptor.js'
import { HoldfastError } from '../../../src/common/base/errors.js'
import type { Logger } from '../../../src/common/base/ports.js'
import { contains } from '../../../src/common/base/span.js'
import { encodeKey } from '../../../src/client/data/keys.js'
import type { Holdfast } from '../../../src/client/index.js'
import { findGapOrOverlap } from '../../../src/testing/simulator/checkers/spans.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { descriptorsOf } from '../../../src/testing/simulator/health.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'

/** Log messages of a node in the middle of a step. */
const DELICATE = /^(a lost majority|replica removed|range recovered|split)/
const SHAPES = [
  { nodes: 3, replicas: 3 },
  { nodes: 5, replicas: 5 },
  { nodes: 5, replicas: 3 },
]

/**
 * A cluster that splits, lags and replaces replicas loses most nodes of a range at a drawn moment, and is recovered while
 * the survivors lose power and the operator gives up now and then. Clients write all the time. `run` throws what is wrong.
 */
export class Disaster {
  /** What this run has met. */
  readonly met = new Set<string>()
  readonly #random: SeededRandom
  readonly #cluster: SimCluster
  /** Each key is incremented by one call. Null: that was not acknowledged. */
  readonly #versions = new Map<string, number | null>()
  #survivors: readonly number[] = []
  #crashesLeft = 0
  #pauseMs: number | null = 20

  constructor(seed: number, logger?: Logger) {
    const random = new SeededRandom(`disaster ${seed}`)
    this.#random = random
    this.#cluster = new SimCluster({
      seed,
      ...random.pick(SHAPES),
      syncMsMax: random.pick([1, 5, 20]),
      rare: { 'log cut early': random.pick([0, 1]), 'late checkpoint': 0.3, 'early sync': 0.01 },
      logger: {
        log: (level, message, fields) => {
          logger?.log(level, message, { ms: this.#cluster.nowMs, ...fields })
          if (DELICATE.test(message)) this.#maybeCrash()
        },
      },
    })
  }

  run(): Promise<void> {
    // A violation stops the time, so it is the cause of any other error.
    return this.#play().finally(() => assert.deepEqual(this.#cluster.violations, []))
  }

  async #play(): Promise<void> {
    const cluster = this.#cluster
    await cluster.start()
    const db = cluster.client()
    const clients = Promise.all([this.#write(db), this.#write(cluster.client()), this.#split(db)])
    const lost = await this.#strike()
    const held = this.#held()
    this.#pauseMs = 200
    await this.#recover(lost)
    const before = this.#versions.size
    await cluster.runWhile(() => this.#versions.size < before + 10, 20_000)
    this.#pauseMs = null
    await cluster.run(() => clients)
    const kept = await this.#check(db, held)

    for (const id of this.#survivors) this.#reboot(id)
    await cluster.run(() => db.cluster.split('5 afterwards', { timeout: 30_000 }))
    assert.deepEqual(await this.#read(db), kept, 'a power cut after the recovery changes nothing')
    await this.#bringBack(lost)
    const isGrown = () =>
      cluster.whyNotRecovered === null && [...descriptorsOf(cluster.nodes).values()].every((each) => voterNodes(each).length >= 3)
    for (let seconds = 0; !isGrown(); seconds++) {
      assert(seconds < 120, `the ranges do not get three copies again: ${cluster.whyNotRecovered}`)
      await cluster.runFor(1_000)
    }
    cluster.crash(this.#survivors[0]!)
    assert.deepEqual(await this.#read(db), kept, 'the new copies have the same data')
  }

  async #write(db: Holdfast): Promise<void> {
    while (this.#pauseMs !== null) {
      const key = `${this.#random.below(1_000)}/${this.#versions.size}`
      this.#versions.set(key, null)
      const added = await db
        .batch([{ increment: key, by: 1 }], { timeout: this.#random.pick([500, 20_000]) })
        .catch(() => null)
      this.#versions.set(key, added?.version ?? null)
      await this.#sleep(this.#pauseMs ?? 0)
    }
  }

  async #split(db: Holdfast): Promise<void> {
    for (let left = 8; left > 0 && this.#pauseMs !== null; left--) {
      await this.#sleep(this.#random.below(1_200))
      await db.cluster.split(`${this.#random.below(1_000)}`).catch(() => null)
    }
  }

  /** Returns the lost nodes. */
  async #strike(): Promise<readonly number[]> {
    const [cluster, random] = [this.#cluster, this.#random]
    const replicas = () => cluster.nodes.flatMap(({ store }) => [...(store?.replicas ?? [])])
    await cluster.runFor(random.below(1_500))
    const { id, endpoint } = random.pick(cluster.nodes)
    const trouble = random.pick(['down', 'cut off', 'wiped', 'catching up', 'splitting', 'decommissioning'])
    if (trouble === 'wiped') cluster.wipe(id)
    else if (trouble === 'cut off') for (const other of cluster.nodes) cluster.network.block(endpoint, other.endpoint)
    else if (trouble === 'decommissioning')
      await cluster.run(() =>
        cluster
          .client()
          .cluster.decommission(id)
          .catch(() => null),
      )
    else if (trouble !== 'splitting') cluster.crash(id)
    if (trouble !== 'decommissioning') await cluster.runFor(random.below(2_500))
    if (trouble === 'wiped' || trouble === 'catching up') cluster.restart(id)
    const isJoint = () => replicas().some(({ raft }) => raft.configuration.outgoing.length > 0)
    const count = replicas().length
    if (trouble === 'wiped' || trouble === 'decommissioning') await cluster.runWhile(() => !isJoint(), 5_000)
    if (trouble === 'splitting') await cluster.runWhile(() => replicas().length === count, 1_500)
    await cluster.runFor(trouble === 'catching up' ? random.below(500) : random.pick([0, 0, 3, 30]))
    if (isJoint()) this.met.add('a joint change')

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
    this.met.add('a survivor without state')
  }

  /** The acknowledged keys that a survivor has applied. */
  #held(): ReadonlySet<string> {
    const replicas = this.#survivors.flatMap((id) => [...this.#cluster.node(id).store!.replicas])
    const isHeld = (key: string, version: number) =>
      replicas.some((each) => each.hasState && each.clock >= version && contains(each.descriptor.span, encodeKey(key)))
    return new Set(
      [...this.#versions].flatMap(([key, version]) => (version !== null && isHeld(key, version) ? [key] : [])),
    )
  }

  async #recover(lost: readonly number[]): Promise<void> {
    const [cluster, random] = [this.#cluster, this.#random]
    const operator = cluster.client().cluster
    const { spans } = await cluster.run(() => operator.planRecovery(), 100_000)
    if (spans.some(({ source }) => source === null)) this.met.add('keys without a copy')
    if (new Set(spans.map(({ source }) => source?.node)).size > 1) this.met.add('several sources')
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
      this.met.add('an interruption')
      await cluster.runFor(1_000)
    }
    this.#crashesLeft = 0
  }

  #maybeCrash(): void {
    if (this.#crashesLeft === 0 || !this.#random.chance(0.2)) return
    this.#crashesLeft--
    this.met.add('a crash in a step')
    void this.#sleep(this.#random.next() * this.#random.pick([3, 40])).then(() =>
      this.#reboot(this.#random.pick(this.#survivors)),
    )
  }

  async #check(db: Holdfast, held: ReadonlySet<string>): Promise<readonly unknown[]> {
    const cluster = this.#cluster
    const values = await this.#read(db)
    const losses = this.#survivors.map((id) => cluster.node(id).recoveries.flatMap((record) => record.losses))
    for (const [at, [key, version]] of [...this.#versions].entries()) {
      assert.equal(values[at] ?? 1, 1, `${key} was incremented more than once`)
      if (version === null || values[at] === 1) continue
      this.met.add('a lost write')
      assert(!held.has(key), `${key} is missing, although a survivor had it`)
      const isNamed = losses.every((own) =>
        own.some(({ span, after }) => after < version && contains(span, encodeKey(key))),
      )
      assert(isNamed, `${key} is missing, and a survivor has no record of that`)
    }
    assert.equal(findGapOrOverlap([...descriptorsOf(cluster.nodes).values()]), null)
    return values
  }

  async #bringBack(lost: readonly number[]): Promise<void> {
    const cluster = this.#cluster
    const refused = new Set<number>()
    cluster.onRejected = ({ id }) => refused.add(id)
    for (const id of lost) cluster.restart(id)
    assert(await cluster.runWhile(() => refused.size < lost.length, 5_000), 'a lost node was let in')
    for (const id of lost) await cluster.run(() => cluster.rejoin(id))
    const isBack = (id: number) => cluster.node(id).isAcceptedByAllPeers && cluster.node(id).recoveries.length > 0
    assert(
      await cluster.runWhile(() => !lost.every(isBack), 10_000),
      'a node that has rejoined is kept out, or has no record',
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
