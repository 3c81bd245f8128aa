import { expect, it } from 'vitest'
import { waitUntilReady } from '../../cli/dev/startup.js'
import type { ClusterStatus } from '../../src/client/index.js'

const statusWith = (node: object) => ({ nodes: [node], ranges: [{ leader: 1 }] }) as unknown as ClusterStatus
const DOWN = statusWith({ up: false })
const BEHIND = statusWith({ up: true, catchingUp: [2] })
const CAUGHT_UP = statusWith({ up: true, catchingUp: [] })

function waitFor(statuses: ClusterStatus[], timeoutMs: number) {
  return waitUntilReady(async () => statuses.shift()!, { nodes: 1, timeoutMs, stop: new AbortController().signal })
}

it('holdfast dev waits until the nodes have caught up', async () => {
  expect(await waitFor([DOWN, BEHIND, CAUGHT_UP], 60_000)).toBe(CAUGHT_UP)
})

it('holdfast dev goes on if a node of a serving cluster is still behind after the timeout', async () => {
  expect(await waitFor([BEHIND], 0)).toBe(BEHIND)
})

it('holdfast dev fails if a node is still down after the timeout', async () => {
  await expect(waitFor([DOWN], 0)).rejects.toThrow('see the node.log of each node')
})
