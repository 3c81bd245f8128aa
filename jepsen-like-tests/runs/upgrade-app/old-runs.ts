// The format of runs has changed since the baseline. Its runs must be refused, and left as they are.
import assert from 'node:assert/strict'
import type { Holdfast } from '../../../src/client/index.js'
import { APPS, type Caller } from './caller.js'

/** Returns the store version of every commit and snapshot of every run, by its key in JSON. */
export async function readRunLogs(db: Holdfast): Promise<Map<string, number>> {
  const versions = new Map<string, number>()
  for await (const start of workflowShards(db)) {
    // A nested tuple sorts after every id, and before the shard's indexes.
    for await (const { key, version } of db.scan({ start: [...start, ''], end: [...start, []], keysOnly: true }))
      versions.set(JSON.stringify(key), version)
  }
  return versions
}

/** Returns the key prefixes of the shards of all workflows. */
async function* workflowShards(db: Holdfast) {
  for (const app of APPS) {
    const types = db.scan<{ category: string; shards: number }>({ prefix: [['$app', app], 'hostedTypes'] })
    for await (const { key, value } of types) {
      if (value.category !== 'workflow') continue
      const [, , type] = key as [string[], string, string]
      for (let shard = 0; shard < value.shards; shard++) yield [['$app', app, type, shard]]
    }
  }
}

/** Checks that no row of the runs in `before` has been changed, deleted or added. */
export async function checkUntouched(db: Holdfast, before: ReadonlyMap<string, number>): Promise<void> {
  assert.ok(before.size > 0, 'the old release has stored no run')
  const runOf = (key: string) => JSON.stringify(JSON.parse(key).slice(0, 2))
  const oldRuns = new Set([...before.keys()].map(runOf))
  const after = await readRunLogs(db)
  const rows = new Set([...before.keys(), ...after.keys()])
  const changed = [...rows].filter((key) => oldRuns.has(runOf(key)) && before.get(key) !== after.get(key))
  assert.deepEqual(changed, [])
}

/** Checks that a graph and a function, which wait for a signal in this batch, can be neither read nor changed. */
export async function checkRefused(caller: Caller, batch: string): Promise<void> {
  const waiting = [
    { run: caller.run('approval', `signal-${batch}-${caller.name}`), signal: 'verdict' },
    { run: caller.run('checkout', `checkout-${batch}-${caller.name}`), signal: 'paid' },
  ]
  for (const { run, signal } of waiting) {
    const uses = [
      () => run.graph(),
      () => run.history(),
      () => run.signal(signal),
      () => run.cancel(),
      () => run.result(),
    ]
    for (const use of uses) await assert.rejects(use, /format/)
  }
}
