import { type AppLimitName, type AppLimits, appLimits } from '../../../src/app/model/entity/limits.js'
import type { Holdfast } from '../../../src/client/types.js'
import { FaultInjector } from '../../../src/testing/simulator/faults/fault-injector.js'
import type { SimHost } from '../../../src/testing/simulator/hosts/host.js'
import { scheduleHostFaults } from '../../../src/testing/simulator/hosts/host-faults.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { APP } from './model.js'
import { scheduleOverload } from './overload.js'
import type { World } from './world.js'

/** Small values of these limits can block a watcher or a handler forever, so they are lifted when the faults end. */
const LIFTED_AFTER_FAULTS: readonly AppLimitName[] = [
  'rowBytesMax',
  'watchersMax',
  'entityFeedsMax',
  'hostBytesMax',
  'watchedViewBytesMax',
]
const USUAL_LINES = [
  /^debug/,
  /^warn: .*(can't reach the store|sent no heartbeat for|the clock of this machine|no host runs version 2|are waiting)/,
]
const CANARY_MS = 2_000
const LONG_PAUSE_MS = 64_000

/** The application that the simulated hosts run. */
export interface SimulatedWorkload {
  /** Returns the definitions before (version 1) or after (version 2) a deploy. */
  definitions(version: 1 | 2, shouldFail: () => boolean): readonly object[]
  randomEntity(random: SeededRandom): { type: string; id: string }
}

/**
 * Manages the hosts of a simulation. It injects faults, and acts as an operator who scales, deploys and splits ranges.
 */
export class Fleet {
  readonly limitsHit: Partial<Record<AppLimitName, number>> = {}
  /** The highest amount that any process has compared with each limit. */
  readonly peaks = new Map<AppLimitName, number>()
  readonly #world: World
  readonly #model: SimulatedWorkload
  readonly #random: SeededRandom
  readonly #limits: Partial<AppLimits>
  readonly #hosts: SimHost[] = []
  /** The hosts that are scaled and redeployed. */
  readonly #members: SimHost[] = []
  #modules: readonly object[]
  #untilMs = 0

  constructor(world: World, model: SimulatedWorkload) {
    this.#model = model
    this.#world = world
    this.#random = world.cluster.random.fork('fleet')
    this.#modules = this.#definitions(1)
    const onHit = (limit: AppLimitName) => {
      this.limitsHit[limit] = (this.limitsHit[limit] ?? 0) + 1
    }
    const planned: AppLimits = { ...appLimits, ...world.plan.limits, onHit }
    const exceeds = (limit: AppLimitName, amount: number) => {
      this.peaks.set(limit, Math.max(amount, this.peaks.get(limit) ?? Number.NEGATIVE_INFINITY))
      return (world.isHealed && LIFTED_AFTER_FAULTS.includes(limit) ? appLimits : planned).exceeds(limit, amount)
    }
    this.#limits = { ...planned, exceeds }
  }

  /** Starts the hosts, and returns a caller. */
  async start(): Promise<SimHost> {
    await Promise.all(Array.from({ length: this.#world.plan.hosts }, () => this.#join()))
    return this.#world.hosts.add('caller', { name: APP, limits: this.#limits })
  }

  /** Injects node and host faults, then heals them all. A deploy that has started is completed. */
  async run(db: Holdfast, operate = () => this.#operate(db)): Promise<void> {
    const world = this.#world
    const { cluster, plan, hosts } = world
    const injector = new FaultInjector(cluster, plan.store, cluster.random.fork('harm'))
    injector.begin()
    const heal = async () => {
      await world.sleep(plan.store.healedMs)
      world.isHealed = true
      hosts.heal()
    }
    this.#untilMs = cluster.nowMs + plan.store.healedMs
    await Promise.all([heal(), operate()])
    world.count('faults of nodes', injector.tookEffect)
    world.count(
      'replicas on nodes that joined',
      cluster.nodes
        .slice(plan.store.nodes)
        .flatMap(({ store }) => [...(store?.replicas ?? [])])
        .filter(({ range }) => range > 1).length,
    )
  }

  /** Stops all hosts, and checks their rows and what they have logged. */
  async finish(db: Holdfast, expected: readonly RegExp[]): Promise<void> {
    const world = this.#world
    await Promise.all(world.hosts.all.map((host) => host.close()))
    await world.hosts.check(db)
    for (const { endpoint, logs } of world.hosts.all) {
      const unexpected = logs.filter((line) => ![...USUAL_LINES, ...expected].some((pattern) => pattern.test(line)))
      world.report(unexpected.map((line) => `${endpoint} logged ${line}`))
    }
  }

  async #operate(db: Holdfast): Promise<void> {
    const world = this.#world
    const { isLong, deploys, store } = world.plan
    const deployAtMs = world.cluster.nowMs + this.#random.between(0, store.healedMs / 2)
    if (isLong) world.spawn(this.#pauseLong(this.#members.pop()!))
    this.injectHostFaults()
    for (let isDeployDue = deploys; ;) {
      const pauseMs = this.#random.between(0, store.healedMs / 2)
      if (world.cluster.nowMs + pauseMs >= this.#untilMs) return
      await world.sleep(pauseMs)
      if (isDeployDue && world.cluster.nowMs > deployAtMs) {
        isDeployDue = false
        await this.#deploy()
      } else if (this.#random.chance(0.4)) this.#split(db)
      else await this.#resize()
    }
  }

  /** Schedules the faults of the hosts. A custom `operate` of `run` starts with this. */
  injectHostFaults(): void {
    for (const host of this.#members) this.#injectFaults(host)
  }

  /** Replaces the hosts one by one. */
  async rollOut(modules: readonly object[]): Promise<void> {
    this.#modules = modules
    for (const host of this.#members) {
      await host.close()
      await host.restart({ modules })
      await this.#world.sleep(this.#random.between(0, 1_500))
    }
  }

  /** Adds a host with other definitions during `run`. It gets faults, but is not scaled down or redeployed. */
  async addExtraHost(modules: readonly object[]): Promise<SimHost> {
    const host = await this.#addHost(modules)
    this.#injectFaults(host)
    return host
  }

  /** Stops some hosts after the last call, so that their pending work can be found only through the timer index. */
  async stopSomeHosts(): Promise<void> {
    const [first, ...others] = this.#members
    for (const host of others) {
      const roll = this.#random.next()
      if (roll < 0.3) host.crash()
      else if (roll < 0.5) await host.close()
    }
    if (this.#random.chance(0.2)) await first!.restart()
  }

  /** Shuts down all hosts, as for an app that is scaled to zero, and then starts them with the given version. */
  async restartFromZero(version: 1 | 2): Promise<void> {
    this.#world.count('restarts from zero')
    this.#modules = this.#definitions(version)
    await Promise.all(this.#hosts.map((host) => host.close()))
    await this.#world.sleep(this.#random.between(0, 1_500))
    await Promise.all(this.#members.map((host) => host.restart({ modules: this.#modules })))
  }

  async #addHost(modules: readonly object[]): Promise<SimHost> {
    const { hosts, plan } = this.#world
    const host = await hosts.add('host', { name: APP, modules, limits: this.#limits, checkReplay: plan.checkReplay })
    this.#hosts.push(host)
    return host
  }

  async #join(): Promise<SimHost> {
    const host = await this.#addHost(this.#modules)
    this.#members.push(host)
    return host
  }

  async #resize(): Promise<void> {
    const { length } = this.#members
    const joins = length === 1 || (length === 2 && this.#random.chance(0.5))
    this.#world.count(joins ? 'joins' : 'leaves')
    if (joins) this.#injectFaults(await this.#join())
    else await this.#members.splice(this.#random.below(length), 1)[0]!.close()
  }

  async #deploy(): Promise<void> {
    this.#world.count('deploys')
    this.#modules = this.#definitions(2)
    if (this.#world.cluster.nowMs + 2 * CANARY_MS < this.#untilMs) await this.#runCanary()
    await this.rollOut(this.#modules)
  }

  /** Runs the new version briefly, so that the old hosts take back shards in which it has written some entities. */
  async #runCanary(): Promise<void> {
    const world = this.#world
    world.count('canaries')
    const canary = await this.#addHost(this.#modules)
    await world.sleep(this.#random.between(0, CANARY_MS))
    await canary.close()
    await world.sleep(Math.max(0, Math.min(CANARY_MS, this.#untilMs - world.cluster.nowMs)))
  }

  /** Requests a split in the middle of an entity's log. The store must keep the shard in one range regardless. */
  #split(db: Holdfast): void {
    const { type, id } = this.#model.randomEntity(this.#random)
    db.cluster.split([['$app', APP, type, this.#random.below(this.#world.plan.shards)], id, -3]).then(
      () => this.#world.count('splits'),
      () => {},
    )
  }

  async #pauseLong(host: SimHost): Promise<void> {
    await this.#world.sleep(this.#random.between(1_000, 4_000))
    this.#world.count('fault: pause of a minute')
    host.pause()
    await this.#world.sleep(LONG_PAUSE_MS)
    host.resume()
  }

  #injectFaults(host: SimHost): void {
    const { hosts, plan } = this.#world
    const mayInject = (kind: string) => {
      this.#world.count(`fault: ${kind}`)
      return true
    }
    if (plan.overloads && plan.hostFaults.length > 0) scheduleOverload(this.#world, host, this.#untilMs)
    scheduleHostFaults(hosts, host, {
      untilMs: this.#untilMs,
      kinds: plan.hostFaults,
      gapMs: plan.faultGapMs,
      mayInject,
    })
  }

  #definitions(version: 1 | 2): readonly object[] {
    const random = this.#random.fork(`failures of shape ${version}`)
    const chance = random.pick([0, 0.03, 0.1])
    return this.#model.definitions(version, () => !this.#world.isHealed && random.chance(chance))
  }
}
