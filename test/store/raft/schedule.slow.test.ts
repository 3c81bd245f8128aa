import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { times } from '../../support/property.js'
import { type Action, actionKinds, actions, membershipActions, powerActions } from './schedule.js'
import { ScheduleRunner } from './schedule-runner.js'

interface Totals {
  reads: number
  committed: number
  snapshots: number
  changes: number
  wipes: number
  leases: number
  early: number
}

async function runAll(options: {
  size: number
  runs: number
  seed: number
  schedules?: fc.Arbitrary<Action[]>
  syncedClocks?: boolean
}): Promise<Totals> {
  const totals: Totals = { reads: 0, committed: 0, snapshots: 0, changes: 0, wipes: 0, leases: 0, early: 0 }
  const { size, seed, schedules = actions, syncedClocks = false } = options
  const parameters = times(options.runs, seed)
  await fc.assert(
    fc.property(fc.nat(), schedules, (timing, schedule) => {
      const run = new ScheduleRunner({ size, seed: timing, syncedClocks })
      for (const action of schedule) run.act(action)
      run.heal()
      totals.reads += run.checker.readsConfirmed
      totals.committed += run.checker.committed.length
      totals.snapshots += run.checker.snapshotsRestored
      totals.changes += run.membership.changes
      totals.wipes += run.membership.wipes
      totals.leases += run.checker.leases?.extended ?? 0
      totals.early += run.checker.leases?.early ?? 0
    }),
    parameters,
  )
  for (const key of Object.keys(totals) as (keyof Totals)[]) totals[key] /= parameters.numRuns
  return totals
}

test('three replicas keep the safety properties under any schedule, and make progress when all faults end', async () => {
  const totals = await runAll({ size: 3, runs: 200, seed: 20_140_801 })
  expect(totals.reads).toBeGreaterThan(0.5)
  expect(totals.committed).toBeGreaterThan(3)
  expect(totals.snapshots).toBeGreaterThan(0.1)
})

test('five replicas keep the safety properties under any schedule, and make progress when all faults end', async () => {
  const totals = await runAll({ size: 5, runs: 100, seed: 20_140_802 })
  expect(totals.reads).toBeGreaterThan(0.2)
  expect(totals.committed).toBeGreaterThan(4)
})

test('a single replica keeps the safety properties under any schedule, and makes progress when all faults end', async () => {
  const totals = await runAll({ size: 1, runs: 50, seed: 20_140_803 })
  expect(totals.reads).toBeGreaterThan(0.5)
  expect(totals.committed).toBeGreaterThan(3)
})

test('the safety properties hold under any schedule in which replicas are added and removed and lose their disks', async () => {
  for (const size of [1, 2, 3]) {
    const totals = await runAll({ size, runs: 150, seed: 20_140_810 + size, schedules: membershipActions })
    expect(totals.changes).toBeGreaterThan(2)
    expect(totals.snapshots).toBeGreaterThan(0.2)
    if (size === 3) expect(totals.wipes).toBeGreaterThan(0.1)
  }
})

test('no other leader is elected during a lease, whatever happens, including membership changes', async () => {
  for (const schedules of [actions, membershipActions]) {
    const totals = await runAll({ size: 3, runs: 100, seed: 20_140_820, schedules, syncedClocks: true })
    expect(totals.leases).toBeGreaterThan(2)
  }
})

test('no leader is elected during a lease by restarted replicas that have forgotten whose lease they confirmed', async () => {
  for (const size of [2, 3, 5]) {
    const totals = await runAll({
      size,
      runs: 100,
      seed: 20_140_830 + size,
      schedules: powerActions,
      syncedClocks: true,
    })
    expect(totals.leases).toBeGreaterThan(2)
    expect(totals.early).toBeGreaterThan(1)
  }
})

test('every kind of action occurs in schedules', async () => {
  const sample = await fc.sample(membershipActions, { seed: 1, numRuns: 20 })
  const seen = new Set(sample.flatMap((schedule) => schedule.map((action) => action.kind)))
  expect([...seen].sort()).toEqual([...actionKinds].sort())
})
