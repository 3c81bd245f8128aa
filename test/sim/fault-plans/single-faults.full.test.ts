import { describe, expect, it } from 'vitest'
import type { Fault, FaultAction } from '../../../src/testing/simulator/plans/fault-plan.js'
import { type FaultPlan, faultName } from '../../../src/testing/simulator/plans/fault-plan.js'
import { healthyLink } from '../../../src/testing/simulator/world/network.js'
import { type SimulationResult, simulateSeed } from '../store/simulation.js'

const KiB = 1024
const FAULT_AT_MS = 1_000

function planOf(faults: readonly Fault[], nodes: number): FaultPlan {
  return {
    nodes,
    ranges: 1,
    clients: 3,
    thinkMsMax: 60,
    faults,
    healedMs: 6_000,
    clockOffsetsMs: [],
    syncMsMax: 1,
    quality: healthyLink,
    limits: { logRetainedForFollowersBytes: 16 * KiB, stateSyncEveryBytes: 64 * KiB },
  }
}

/** Runs a cluster for one second, and then injects one fault for two seconds. */
function run(action: FaultAction, { nodes = 3, seed = 1 } = {}): Promise<SimulationResult> {
  return simulateSeed({ seed, plan: planOf([{ atMs: FAULT_AT_MS, forMs: 2_000, ...action }], nodes) })
}

const slow = { ...healthyLink, delayMs: 40, jitterMs: 60, loss: 0.3, duplicate: 0.3 }
const target = 'leader'
const targets = [target] as const

const actions: readonly FaultAction[] = [
  { kind: 'kill', targets },
  { kind: 'kill', targets: [1, 2, 3] },
  { kind: 'off', target },
  { kind: 'crash after', target, operations: 5 },
  { kind: 'torn tail', target },
  { kind: 'partition', shape: 'clients', targets },
  { kind: 'partition', shape: 'halves', targets },
  { kind: 'partition', shape: 'bridge', targets },
  { kind: 'partition', shape: 'isolate', targets, flapMs: 150 },
  { kind: 'link', target, direction: 'out', quality: slow },
  { kind: 'clog', target, direction: 'in' },
  { kind: 'clog', target, direction: 'out' },
  { kind: 'connections', target, how: 'reset' },
  { kind: 'connections', target, how: 'half open' },
  { kind: 'slow reader', target, everyMs: 5 },
  { kind: 'slow reader', target: 'clients', everyMs: 20 },
  { kind: 'fsync', target },
  { kind: 'logs swapped', target },
  { kind: 'slow', target, factor: 100 },
  { kind: 'drift', target, rate: -0.09 },
  { kind: 'disk fault', mode: 'record hidden', target },
  { kind: 'disk fault', mode: 'rolled back', target },
]

describe('after each fault the cluster recovers completely', () => {
  it.each(actions.map((action) => [faultName(action), action] as const))('%s', async (name, action) => {
    const { violations, faultsByKind, acknowledged } = await run(action)
    expect(violations).toEqual([])
    expect(faultsByKind[name]).toBe(1)
    expect(acknowledged).toBeGreaterThan(100)
  })

  it.each(['ring', 'halves', 'bridge'] as const)('five nodes with a partition of shape %s', async (shape) => {
    const { violations, faultsByKind } = await run({ kind: 'partition', shape, targets: [2, 3] }, { nodes: 5 })
    expect(violations).toEqual([])
    expect(Object.values(faultsByKind)).toEqual([1])
  })

  it('a bit flipped in a snapshot that is being received', async () => {
    const lost: Fault = { atMs: FAULT_AT_MS, forMs: 50, kind: 'disk fault', mode: 'state lost', target: 2 }
    const corruption: FaultAction = { kind: 'disk fault', mode: 'snapshot corrupt', target: 2 }
    const duringSnapshot: Fault = { atMs: FAULT_AT_MS, forMs: 0, during: 'snapshot', ...corruption }
    const { violations, faultsByKind } = await simulateSeed({ seed: 1, plan: planOf([lost, duringSnapshot], 3) })
    expect(violations).toEqual([])
    expect(faultsByKind).toEqual({ 'state lost': 1, 'snapshot corrupt': 1 })
  })
})

describe('a ring partition of three nodes', () => {
  it('cuts no link, and is not counted as a fault', async () => {
    const { faults } = await run({ kind: 'partition', shape: 'ring', targets })
    expect(faults).toBe(0)
  })
})

describe('a network fault for a node that is down', () => {
  const crash: Fault = { atMs: FAULT_AT_MS, forMs: 3_000, kind: 'crash', targets: [2] }
  const shapes = ['isolate', 'peers', 'clients', 'deaf', 'mute', 'pair', 'halves'] as const
  const ineffective: readonly FaultAction[] = [
    ...shapes.map((shape): FaultAction => ({ kind: 'partition', shape, targets: [2] })),
    { kind: 'partition', shape: 'isolate', targets: [2], flapMs: 50 },
    { kind: 'partition', shape: 'pair', targets: [1] },
    { kind: 'partition', shape: 'bridge', targets: [1] },
    { kind: 'clog', target: 2, direction: 'in' },
    { kind: 'link', target: 2, direction: 'in', quality: slow },
    { kind: 'link', target: 1, direction: 'out', quality: slow },
    { kind: 'slow reader', target: 2, everyMs: 20 },
  ]

  it('is not counted as a fault', async () => {
    const faults = ineffective.map((action, at): Fault => ({ atMs: 1_500 + 150 * at, forMs: 100, ...action }))
    const { violations, faultsByKind } = await simulateSeed({ seed: 1, plan: planOf([crash, ...faults], 3) })
    expect(violations).toEqual([])
    expect(faultsByKind).toEqual({ crash: 1 })
  })

  it('is postponed until the node is up, if the plan allows waiting', async () => {
    const postponed: Fault = {
      atMs: 1_500,
      waitMs: 4_000,
      forMs: 100,
      kind: 'partition',
      shape: 'isolate',
      targets: [2],
    }
    const plan = planOf([crash, postponed], 3)
    const { violations, lastEvents } = await simulateSeed({ seed: 1, plan, keepEvents: 1_000_000 })
    expect(violations).toEqual([])
    const lastIndexOf = (pattern: RegExp) => lastEvents.findLastIndex((event) => pattern.test(event))
    const started = lastIndexOf(/node 2 +start/)
    expect(started).toBeGreaterThan(lastIndexOf(/node 2 +crash/))
    expect(lastIndexOf(/partition isolate took effect/)).toBeGreaterThan(started)
  })
})
