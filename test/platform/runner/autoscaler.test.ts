import { describe, expect, it } from 'vitest'
import { task } from '../../../src/app/index.js'
import { manifestOf } from '../../../src/platform/deploy/manifest.js'
import { EMPTY_PLAN, type PlannedHost } from '../../../src/platform/deploy/rows.js'
import { Autoscaler, reasonInUse } from '../../../src/platform/runner/demand.js'

const settings = { minHosts: 0, maxHosts: 6, idleTimeoutMs: 1_000, memoryMb: 180 }
const manifest = manifestOf([task('work', { concurrencyPerHost: 10 }, () => {})], settings)

/** Spreads a total load over hosts that start at once. Returns the number of hosts by the second in which it changes. */
function scale(
  loadAt: (second: number) => { queued?: number; cores?: number; fullness?: number },
  { hostsThatFit = Number.POSITIVE_INFINITY, isolated = false } = {},
): Record<number, number> {
  const manifest = manifestOf([task('work', { concurrencyPerHost: 10, isolated }, () => {})], settings)
  const autoscaler = new Autoscaler()
  const changes: Record<number, number> = {}
  for (let second = 0, count = 1; second < 300; second++) {
    const { queued = 0, cores = 0, fullness = 0 } = loadAt(second)
    const hosts = Array.from({ length: count }, (_, id) => ({ id, phase: 'ready', tasks: null }) as PlannedHost)
    const load = {
      name: '',
      uptimeMs: 0,
      idleMs: 0,
      isDraining: false,
      running: {},
      utilization: Math.min(1, cores / count),
    }
    const loads = new Map(
      hosts.map(({ id }) => [id, { ...load, fullness: fullness / count, queued: { 'work@1': id === 0 ? queued : 0 } }]),
    )
    const plan = { ...EMPTY_PLAN, hosts }
    const next = autoscaler.update(
      {
        nowMs: second * 1_000,
        plan,
        release: 1,
        manifest,
        providers: new Map(),
        loads,
        wokenAt: 0,
        predecessorUsedAt: 0,
      },
      hostsThatFit,
    )
    if (next !== count) changes[second] = count = next
  }
  return changes
}

it.each([
  [500, 'it was started or used within the last 1 s'],
  [1_500, null],
])('an idle host that replaces one which was used %i ms ago is needed because: %s', (agoMs, reason) => {
  const plan = { ...EMPTY_PLAN, hosts: [{ id: 2, phase: 'ready', tasks: null } as PlannedHost] }
  const load = {
    name: '',
    uptimeMs: 0,
    idleMs: 6_000,
    isDraining: false,
    running: {},
    queued: {},
    utilization: 0,
    fullness: 0,
  }
  const app = { plan, release: 2, manifest, providers: new Map(), loads: new Map([[2, load]]) }
  expect(reasonInUse({ ...app, nowMs: 60_000, wokenAt: 0, predecessorUsedAt: 60_000 - agoMs })).toBe(reason)
})

describe('the autoscaler', () => {
  it('doubles every five seconds up to maxHosts, and removes one host per minute of surplus', () => {
    expect(scale((second) => ({ queued: second < 20 ? 500 : 31 }))).toEqual({ 0: 2, 5: 4, 10: 6, 80: 5, 140: 4 })
  })

  it('adds a host after ten seconds of high utilization, and keeps it while the others would be overloaded', () => {
    expect(scale((second) => ({ cores: second < 200 ? 1.5 : 1 }))).toEqual({ 10: 2, 21: 3, 260: 2 })
  })

  it('keeps its hosts at most half full of pages', () => {
    expect(scale((second) => ({ fullness: second < 20 ? 1.25 : 0.6 }))).toEqual({ 0: 2, 5: 3, 80: 2 })
  })

  it.each([
    ['high utilization', { cores: 2 }, false],
    ['the backlog of a busy host', { queued: 20, cores: 0.6 }, false],
    ['a backlog of isolated tasks', { queued: 20 }, true],
  ])('adds no host for %s without an idle core', (_, load, isolated) => {
    expect(scale(() => load, { hostsThatFit: 0, isolated })).toEqual({})
  })

  it.each([
    ['tasks that only wait for a slot', { queued: 20, cores: 0.1 }],
    ['pages', { fullness: 0.9, cores: 1 }],
  ])('adds a host for %s even without an idle core', (_, load) => {
    expect(scale(() => load, { hostsThatFit: 0 })).toEqual({ 0: 2 })
  })

  it('ignores short peaks of utilization', () => {
    expect(scale((second) => ({ cores: second % 10 === 0 ? 0.5 : 1 }))).toEqual({})
  })
})
