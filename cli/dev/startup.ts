/** Waits until the cluster of `holdfast dev` is ready, so that its first table does not show a node that is behind. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { ClusterStatus } from '../../src/client/index.js'
import { nodeState } from '../../src/client/status.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { ignoreUnavailable } from '../context.js'
import { isServing } from './status-changes.js'

const POLL_MS = 100

/**
 * Returns the first status in which the cluster serves, and all nodes have caught up. Returns null if `stop` aborts.
 * A cluster that serves is usable, so a node that is still behind after the timeout is not an error.
 *
 * @throws HoldfastError `UNAVAILABLE` if the cluster does not serve after the timeout.
 */
export async function waitUntilReady(
  readStatus: () => Promise<ClusterStatus>,
  { nodes, timeoutMs, stop }: { nodes: number; timeoutMs: number; stop: AbortSignal },
): Promise<ClusterStatus | null> {
  const untilMs = performance.now() + timeoutMs
  for (;;) {
    const status = await ignoreUnavailable(readStatus)
    if (stop.aborted) return null
    const isLate = performance.now() >= untilMs
    if (status !== null && isServing(status, nodes) && (haveCaughtUp(status) || isLate)) return status
    if (isLate) {
      const problem = `the cluster is not ready after ${timeoutMs / 1000} s`
      throw new HoldfastError('UNAVAILABLE', `${problem}; see the node.log of each node`)
    }
    await sleep(POLL_MS)
  }
}

function haveCaughtUp({ nodes }: ClusterStatus): boolean {
  return nodes.every((node) => nodeState(node) !== 'catching up')
}
