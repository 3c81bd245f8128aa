import { expect, test } from 'vitest'
import { rangesTable, statusSummary } from '../../cli/output/status-tables.js'
import type { ClusterStatus } from '../../src/client/index.js'
import { describePlacement } from '../../src/common/base/placement.js'

test('the range table marks a replica that awaits a snapshot, and history that readers have pinned', () => {
  const state = { role: 'follower', term: 1, applied: 5, commit: 5, lastIndex: 5, digest: 1 } as const
  const range = {
    id: 2,
    start: null,
    end: null,
    generation: 1,
    leader: 1,
    replicas: [1, 2, 3],
    members: [],
    historyHeldMs: 90_000,
    isMerging: false,
  }
  const states = [
    { ...state, node: 1, hasState: true },
    { ...state, node: 3, hasState: false },
  ]
  const status: ClusterStatus = { cluster: 'c', nodes: [], ranges: [{ ...range, states }] }
  // Node 2 does not answer, so nothing is known of it.
  expect(rangesTable(status)).toMatch(/1 2 3 \(awaiting snapshot\) +2 min/)
})

test('the summary warns if no replica of some range responded', () => {
  const range = {
    id: 1,
    generation: 1,
    leader: 1,
    replicas: [],
    members: [],
    states: [],
    historyHeldMs: 0,
    isMerging: false,
  }
  const warns = (...spans: [string | null, string | null][]) => {
    const ranges = spans.map(([start, end]) => ({ ...range, start, end }))
    return statusSummary({ cluster: 'c', nodes: [], ranges }, null).includes('Ranges are missing')
  }
  expect(warns([null, ''], ['', 'm'], ['m', null])).toBe(false)
  expect(warns([null, ''], ['m', null])).toBe(true)
  expect(warns([null, ''], ['', 'm'])).toBe(true)
  expect(warns(['', null])).toBe(true)
  expect(warns()).toBe(true)
})

test('the placement summary does not call a cluster with problems balanced, and marks a truncated count', () => {
  const settings = {
    replicas: 3,
    deadAfterMs: 5_000,
    paused: false,
    leaderPreference: [],
    snapshotBytesPerSecond: 2 ** 25,
    mergeRanges: true,
  }
  const line = (length: number, health: 'suspect' | 'dead' = 'dead') =>
    describePlacement({
      settings,
      balanced: true,
      progress: null,
      running: [],
      problems: Array(length),
      nodes: [{ id: 3, health, membership: 'active', locality: [], replicas: 1 }],
    })
  expect(line(1, 'suspect')).toContain('waiting until node 3 is back or counts as dead')
  expect(line(1)).toMatch(/^1 range with problems, no move is possible now;/)
  expect(line(1_000)).toMatch(/^1000 ranges or more/)
})

test('the summary adds up the conflicts, and names the oldest lock and its home range', () => {
  const node = { address: '', peerAddress: '', pid: 1, up: true, replicas: 1, leaders: 1, uptimeMs: 1 }
  const nodes = [1, 2].map((id) => ({
    ...node,
    id,
    transactions: { open: 1, conflicts: id, oldestLock: { range: id, home: 7, ageMs: id * 1_500 } },
  }))
  expect(statusSummary({ cluster: 'c', nodes, ranges: [] }, null)).toMatch(
    /3 conflicts.*in range 2, is 3.0 s old, and waits for range 7/,
  )
})
