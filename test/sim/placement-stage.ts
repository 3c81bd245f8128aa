import { expect } from 'vitest'
import type { NodeId, RangeId } from '../../src/common/base/ids.js'
import type { Holdfast, PlacementReport } from '../../src/client/index.js'
import { SimCluster, type SimClusterOptions } from '../../src/testing/simulator/cluster.js'
import { rawKey } from '../../src/testing/simulator/workload/registers.js'

export const keysOf = (count: number) => Array.from({ length: count }, (_, at) => `k${10 + at}`)

export class Stage {
  readonly cluster: SimCluster
  readonly db: Holdfast

  constructor(cluster: SimCluster) {
    this.cluster = cluster
    this.db = cluster.client()
  }

  sleep = (ms: number) => new Promise<void>((resolve) => this.cluster.scheduler.schedule(ms, resolve, true))

  until = async (holds: (report: PlacementReport) => boolean) => {
    for (;;) {
      await this.sleep(500)
      const report = await this.db.cluster.placement({ timeout: 20_000 })
      if (holds(report)) return report
    }
  }

  settled = () => this.until(({ balanced }) => balanced)
  left = (node: number) => this.until(({ nodes }) => nodes[node - 1]!.membership === 'decommissioned')

  cut = (from: number, to: number) => this.cluster.network.block(`node ${from}`, `node ${to}`)
  replica = (node: number, range: number) => this.cluster.node(node).store!.replica(range as RangeId)

  /** Orders the leader of the range until it has these voters. */
  move = async (range: number, voters: readonly number[], leader = 1) => {
    for (; ; await this.sleep(200)) {
      const descriptor = this.replica(leader, range)?.descriptor
      if (descriptor === undefined || descriptor.replicas.map(({ node }) => node).join() === voters.join()) return
      const order = { type: 'placementOperation', kind: 'move', rule: 'decommissioning', to: null, voters: voters as NodeId[] } as const
      this.cluster.node(leader === 1 ? 2 : 1).send(leader as NodeId, { ...descriptor, ...order })
    }
  }

  join = async () => {
    const before = this.cluster.nodes.length
    for (; this.cluster.nodes.length === before; await this.sleep(200)) this.cluster.join()
  }
}

export async function staged(
  { ranges, ...options }: Partial<SimClusterOptions> & { ranges: number },
  body: (stage: Stage) => Promise<void>,
) {
  const cluster = new SimCluster({ seed: 1, splitAt: keysOf(ranges).slice(1).map(rawKey), ...options })
  await cluster.start()
  await cluster.run(() => body(new Stage(cluster)), 150_000)
  expect(cluster.violations).toEqual([])
}
