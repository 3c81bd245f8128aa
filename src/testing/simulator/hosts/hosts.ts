import { definitionsIn, type EntityDefinition, listedDefinitions } from '../../../app/model/entity/definition.js'
import { keys } from '../../../app/model/entity/rows.js'
import { checkApp } from '../../../app/runtime/diagnostics/check.js'
import type { Holdfast } from '../../../client/types.js'
import { invalidArgument } from '../../../common/base/arguments.js'
import { type Logger, silentLogger } from '../../../common/base/ports.js'
import type { SimCluster } from '../cluster.js'
import type { OnAcknowledged } from '../workload/observed-core.js'
import type { SimEndpoint } from '../world/network.js'
import { describeBug } from '../world/process.js'
import { SimHost } from './host.js'
import { SimHostNetwork } from './network.js'
import type { PartitionedFrom, SimulatedAppOptions } from './types.js'

type Role = 'node' | 'host' | 'caller'

const ROLES: Readonly<Record<PartitionedFrom, readonly Role[]>> = {
  everything: ['node', 'host', 'caller'],
  nodes: ['node'],
  apps: ['host', 'caller'],
  hosts: ['host'],
  callers: ['caller'],
}

interface Partition {
  readonly endpoint: SimEndpoint
  readonly roles: readonly Role[]
  readonly blocked: SimEndpoint[]
}

/**
 * Manages the app processes of a simulated cluster, and their network partitions. Hosts execute entities and workflows,
 * and callers only send requests to hosts.
 */
export class SimHosts {
  readonly cluster: SimCluster
  readonly network: SimHostNetwork
  readonly onAcknowledged: OnAcknowledged | undefined
  /** Receives the warnings about workflow runs. */
  readonly runWarnings: Logger
  readonly all: SimHost[] = []
  readonly #roles = new Map<SimEndpoint, Role>()
  readonly #partitions = new Set<Partition>()

  constructor(cluster: SimCluster, onAcknowledged?: OnAcknowledged, runWarnings = silentLogger) {
    this.runWarnings = runWarnings
    this.cluster = cluster
    this.network = new SimHostNetwork(cluster)
    this.onAcknowledged = onAcknowledged
  }

  /** Starts a new host or caller, and resolves once its app is ready. */
  async add(role: 'host' | 'caller', options: SimulatedAppOptions): Promise<SimHost> {
    const number = [...this.#roles.values()].filter((each) => each === role).length + 1
    const host = new SimHost(this, `${role} ${number}`, options)
    this.all.push(host)
    this.#roles.set(host.endpoint, role)
    for (const partition of this.#partitions) this.#blockLinks(partition)
    await host.restart().catch((error) => {
      this.all.splice(this.all.indexOf(host), 1)
      throw error
    })
    return host
  }

  partition({ endpoint }: SimHost, from: PartitionedFrom): () => void {
    if (!Object.hasOwn(ROLES, from)) throw invalidArgument('from', from, Object.keys(ROLES).join(', '))
    const partition = { endpoint, roles: ROLES[from], blocked: [] }
    this.cluster.trace.event(this.cluster.nowMs, endpoint, 'partitioned from', from)
    this.#partitions.add(partition)
    this.#blockLinks(partition)
    return () => this.#endPartition(partition)
  }

  /** Restarts a host without waiting for it. */
  restartInBackground(host: SimHost): void {
    host.restart().catch((error) => this.cluster.report(`${host.endpoint} did not start again: ${describeBug(error)}`))
  }

  /** Ends all host faults and restarts crashed hosts. Hosts that were closed gracefully stay stopped. */
  heal(): void {
    for (const partition of this.#partitions) this.#endPartition(partition)
    for (const host of this.all) {
      host.skewClock(0)
      host.resume()
      if (host.state === 'crashed') this.restartInBackground(host)
    }
  }

  /** Runs `body` with all hosts paused. Running hosts write constantly, so the store would never become idle. */
  async whilePaused(body: () => Promise<void>): Promise<void> {
    for (const host of this.all) host.pause()
    try {
      await body()
    } finally {
      for (const host of this.all) host.resume()
    }
  }

  /** Checks the stored rows of every app, using the highest deployed version of each entity type. */
  async check(db: Holdfast): Promise<void> {
    const apps = new Map<string, Map<string, EntityDefinition>>()
    for (const { name, ...definitions } of this.all.map(({ options }) => options)) {
      const kinds = apps.get(name) ?? new Map<string, EntityDefinition>()
      for (const [kind, definition] of definitionsIn(listedDefinitions(definitions))) {
        if (definition.schemaVersion >= (kinds.get(kind)?.schemaVersion ?? 0))
          apps.set(name, kinds.set(kind, definition))
      }
    }
    for (const [app, kinds] of apps) {
      // The test may have deleted the app.
      if ((await db.getEntry(keys.apps(app))) === undefined) continue
      const { problems } = await checkApp(db, app, { modules: [...kinds.values()] })
      for (const problem of problems) this.cluster.report(`in the app ${app}, ${problem}`)
    }
  }

  #blockLinks({ endpoint, roles, blocked }: Partition): void {
    for (const node of this.cluster.nodes) this.#roles.set(node.endpoint, 'node')
    for (const [other, role] of this.#roles) {
      if (other === endpoint || !roles.includes(role) || blocked.includes(other)) continue
      blocked.push(other)
      this.cluster.network.block(endpoint, other)
      this.cluster.network.block(other, endpoint)
    }
  }

  #endPartition(partition: Partition): void {
    if (!this.#partitions.delete(partition)) return
    for (const other of partition.blocked) {
      this.cluster.network.unblock(partition.endpoint, other)
      this.cluster.network.unblock(other, partition.endpoint)
    }
  }
}
