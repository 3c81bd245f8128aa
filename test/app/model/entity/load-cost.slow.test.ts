import { expect, it } from 'vitest'
import { entity } from '../../../../src/app/index.js'
import { definitionOf } from '../../../../src/app/model/entity/definition.js'
import { appLimits } from '../../../../src/app/model/entity/limits.js'
import { decodeCommit, toStoredCommit } from '../../../../src/app/model/entity/log/commit.js'
import type { LogTail } from '../../../../src/app/model/entity/log/log-tail.js'
import { EntityMachine } from '../../../../src/app/model/entity/machine.js'
import { type EntityKey, keys, type Snapshot } from '../../../../src/app/model/entity/rows.js'
import { decode, encode } from '../../../../src/app/model/entity/values/values.js'

const KEY: EntityKey = { shard: { app: 'test', type: 'large', number: 0 }, id: 'a' }

/** Returns the number of snapshots after some calls. Each call emits `events` events, and loads the entity anew. */
function snapshotsAfter<S extends object>(
  calls: number,
  events: number,
  initialState: () => S,
  changed: (s: S) => void,
) {
  const change = (ctx: { emit(name: 'changed'): void }) => {
    for (let count = 0; count < events; count++) ctx.emit('changed')
  }
  const definition = definitionOf(entity('large', { initialState, events: { changed } }, { commands: { change } }))
  const snapshots: Uint8Array[] = []
  let commits: Uint8Array[] = []
  const tailAt = (revision: number): LogTail => ({
    snapshot: decode<Snapshot>(snapshots.at(-1)!),
    commits: commits.map((bytes) => decodeCommit(bytes)),
    revision,
    timeMs: 1,
    snapshotBytes: snapshots.at(-1)!.length,
    commitBytes: commits.reduce((sum, { length }) => sum + length, 0),
  })
  for (let revision = 0; revision < calls; revision++) {
    const machine = new EntityMachine(definition, KEY, revision === 0 ? null : tailAt(revision), appLimits)
    const { transition } = machine.call({ id: '', issuedAt: 0, name: 'change', caller: null, args: encode([]) }, 1)
    commits.push(encode(toStoredCommit(transition.commit)))
    const snapshot = transition.rows.find(({ key }) => String(key) === String(keys.snapshot(KEY, transition.revision)))
    if (snapshot === undefined) continue
    snapshots.push(snapshot.value!)
    commits = []
  }
  return snapshots.length
}

// Without a snapshot, thousands of such deltas would add up to a load that the watchdog kills.
it('small deltas that move a whole array lead to a snapshot, even if the entity is evicted between calls', () => {
  const initialState = () => ({ list: Array.from({ length: 50_000 }, (_, at) => at) })
  const slide = (s: { list: number[] }) => void s.list.push(s.list.shift()!)
  expect(snapshotsAfter(12, 16, initialState, slide)).toBe(2)
})

it('small deltas that copy a whole text lead to a snapshot', () => {
  const initialState = () => ({ text: 'x'.repeat(400_000) })
  const type = (s: { text: string }) => void Object.assign(s, { text: `${s.text}y` })
  expect(snapshotsAfter(3, 170, initialState, type)).toBe(2)
})
