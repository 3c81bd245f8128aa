import { describe, expect, it } from 'vitest'
import { HistoryRecorder } from '../clients/history.js'
import { checkKeys } from '../runner/checker.js'
import { seeded } from '../runner/random.js'
import { workloads } from '../workloads/index.js'
import { type Bug, BuggyDb } from './buggy-db.js'

const OK_MIN = 250

/**
 * Runs a workload on a store with this bug, and returns the violations found by it and by the linearizability check.
 */
async function violations(name: string, bug: Bug, seed = 5): Promise<string[]> {
  const workload = workloads.find((each) => each.name === name)!
  const history = new HistoryRecorder()
  const db = new BuggyDb(bug, seeded(seed)).asHoldfast()
  const context = { history, random: seeded(seed + 1), connection: () => db, abortRatio: 0.05 }
  const running = await workload.start(context)
  while (history.counts(name).ok < OK_MIN || (running.whyIncomplete?.() ?? null) !== null)
    await new Promise((resolve) => setImmediate(resolve))
  await running.stop()
  const found = [...(await running.check(db)), ...checkKeys(history.operations).violations]
  for (const { operations } of found) for (const index of operations) expect(history.operations[index]).toBeDefined()
  return found.map(({ description }) => description)
}

describe('a workload finds no violation in a correct store', () => {
  it.each(
    workloads
      .filter((each) => !each.commitsAcrossRanges && !each.mergesRanges && !each.startsHosts)
      .map(({ name }) => name),
  )('%s', async (name) => {
    expect(await violations(name, 'none')).toEqual([])
  })
})

describe('a workload detects the bug in a faulty store', () => {
  it.each<[string, Bug]>([
    ['register', 'lost writes'],
    ['register', 'stale reads'],
    ['register', 'stale followers'],
    ['set', 'lost writes'],
    ['set', 'phantom keys'],
    ['set', 'incomplete scans'],
    ['append', 'duplicate writes'],
    ['append', 'lost writes'],
    ['counter', 'duplicate writes'],
    ['counter', 'lost writes'],
    ['scan', 'unordered scans'],
    ['scan', 'incomplete scans'],
    ['scan', 'lost writes'],
    ['batch', 'torn batches'],
    ['batch', 'incomplete scans'],
    ['long-read', 'torn batches'],
    ['long-read', 'incomplete scans'],
  ])('%s detects %s', async (name, bug) => {
    // A bug is noticed only if the key is read before it is overwritten, which is almost certain in this many runs.
    const found: string[] = []
    for (let run = 0; found.length === 0 && run < 20; run++) found.push(...(await violations(name, bug, 5 + 2 * run)))
    expect(found).not.toEqual([])
  })
})
