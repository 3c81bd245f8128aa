import { expect } from 'vitest'
import type { Holdfast, PlacementReport } from '../../../src/client/index.js'
import type { NodeId, RangeId } from '../../../src/common/base/ids.js'
import { readinessOf } from '../../../src/server/monitoring/readiness.js'
import { SimCluster, type SimClusterOptions } from '../../../src/testing/simulator/cluster.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'

/** Returns `k10`, `k11` and so on. Each key is in a different data range of the fixture. */
export const rangeKeys = (count: number) => Array.from({ length: count }, (_, at) => `k${10 + at}`)

/**
 * A simulated cluster with helpers for placement tests. They are arrow functions, so that tests can destructure them.
 */
export class PlacementFixture {
  readonly cluster: SimCluster
  readonly db: Holdfast

  constructor(cluster: SimCluster) {
    this.cluster = cluster
    this.db = cluster.client()
  }

  sleep = (ms: number) => new Promise<void>((resolve) => this.cluster.scheduler.schedule(ms, resolve, true))

  until = async (predicate: (report: PlacementReport) => boolean) => {
    for (;;) {
      await this.sleep(500)
      const report = await this.db.cluster.placement({ timeout: 20_000 })
      if (predicate(report)) return report
    }
  }

  untilBalanced = () => this.until(({ balanced }) => balanced)
  untilDecommissioned = (node: number) => this.until(({ nodes }) => nodes[node - 1]!.membership === 'decommissioned')

  /** What the node's /readyz would answer. */
  readiness = (node: number) => {
    const { store, isServing } = this.cluster.node(node)
    return readinessOf({ phase: 'running', isMember: true, stats: isServing ? store!.stats() : null })
  }

  untilReady = async (node: number) => {
    while (!this.readiness(node).ready) await this.sleep(1)
  }

  blockLink = (from: number, to: number) => this.cluster.network.block(`node ${from}`, `node ${to}`)
  replica = (node: number, range: number) => this.cluster.node(node).store!.replica(range as RangeId)

  /**
   * Bypasses the allocator: resends a move operation to the range's leader until the range is on exactly these nodes.
   */
  move = async (range: number, voters: readonly number[], leader = 1) => {
    // The allocator aborts unknown moves every 200 ms. Resending in step with it could lose that race forever.
    for (; ; await this.sleep(170)) {
      const descriptor = this.replica(leader, range)?.descriptor
      if (descriptor === undefined || descriptor.replicas.map(({ node }) => node).join() === voters.join()) return
      const operation = {
        type: 'placementOperation',
        kind: 'move',
        rule: 'decommissioning',
        to: null,
        voters: voters as NodeId[],
      } as const
      this.cluster.node(leader === 1 ? 2 : 1).send(leader as NodeId, { ...descriptor, ...operation })
    }
  }

  join = async () => {
    const before = this.cluster.nodes.length
    for (; this.cluster.nodes.length === before; await this.sleep(200)) this.cluster.join()
  }
}

/** Runs `body` against a new cluster with `ranges` data ranges, and asserts that the checkers found no violation. */
export async function withPlacementFixture(
  { ranges, timeoutMs = 150_000, ...options }: Partial<SimClusterOptions> & { ranges: number; timeoutMs?: number },
  body: (fixture: PlacementFixture) => Promise<void>,
) {
  const cluster = new SimCluster({ seed: 1, splitAt: rangeKeys(ranges).slice(1).map(rawKey), ...options })
  await cluster.start()
  await cluster.run(() => body(new PlacementFixture(cluster)), timeoutMs)
  expect(cluster.violations).toEqual([])
}
