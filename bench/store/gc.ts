// Measures MVCC garbage collection and the deletion of a removed replica's data, on a state store without a node around
// it.
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { runCommand } from '../../jepsen-like-tests/runner/command.js'
import type { Key, RangeId, StorageId, Version } from '../../src/common/base/ids.js'
import { limits } from '../../src/common/base/limits.js'
import { type SweepBaseline, sweep } from '../../src/store/replicas/background/gc/sweep.js'
import { placeholderBookkeeping } from '../../src/store/replicas/node/state/factory.js'
import { VALUE } from '../lib/load.js'
import { openState } from '../lib/state.js'

const range = 2 as RangeId
const storage = 1 as StorageId
const otherStorage = 2 as StorageId
const span = { start: '' as Key, end: null }

await runCommand(
  {
    name: 'bench -- gc',
    about: 'Measures the cost of deleting old versions of a range, and of deleting the whole range.',
    settings: {
      rows: { value: 300_000, min: 10_000, max: 10_000_000, about: 'keys in the range' },
      changed: { value: 300, min: 1, max: 10_000, about: 'keys overwritten before each garbage collection' },
      'write-rate': { value: 0, min: 0, max: 20_000, about: 'records per second written to another range meanwhile' },
    },
    secondsMax: ({ rows }) => 120 + rows / 1_000,
  },
  async ({ rows, changed, 'write-rate': writeRate }, scope) => {
    const path = await mkdtemp(join(tmpdir(), 'holdfast-bench-'))
    scope.defer('data', () => rm(path, { recursive: true, force: true }))
    const { db, store: state } = await openState(path)
    scope.defer('state', () => state.close())
    let clock = 0 as Version
    const write = async (count: number): Promise<void> => {
      for (let n = 1; n <= count; n++) {
        const change = { key: String(1e15 + Math.floor((n * rows) / count)) as Key, version: ++clock as Version }
        const changeLogs = [
          {
            range,
            record: { timestamp: clock, previous: { version: clock, digest: 0 }, outcomes: [], changes: [change] },
          },
        ]
        state.write({ records: [{ storage, record: { ...change, codec: 'bytes', value: VALUE } }], changeLogs }, 0)
        if (n % 10_000 === 0 || n === count) await new Promise<void>((resolve) => state.sync(resolve))
      }
    }
    await write(rows)
    const writer = setInterval(() => {
      for (let n = 0; n < writeRate / 10; n++) {
        const record = { key: String(n) as Key, version: ++clock as Version, codec: 'bytes', value: VALUE } as const
        state.write({ records: [{ storage: otherStorage, record }], changeLogs: [] }, 0)
      }
    }, 100)
    scope.defer('writes', () => clearInterval(writer))
    let last: SweepBaseline | null = null
    for (const label of ['full GC (scans all keys)', 'incremental GC (reads the change log)']) {
      await write(changed)
      const durable = { ...placeholderBookkeeping(range, span), clock, gcThreshold: clock }
      await timed(label, (done) =>
        sweep(
          { state, limits },
          { replica: { storages: [{ storage, span }] }, durable, gcThreshold: clock, last },
          (result) => {
            last = result.baseline
            done()
          },
        ),
      )
    }
    await timed('deletion of the range', (done) => {
      // dropStorage has no completion callback, but it calls markRepaired when it has deleted everything.
      db.markRepaired = done
      state.dropStorage(storage)
    })
    return null
  },
)

async function timed(label: string, action: (done: () => void) => void): Promise<void> {
  const loopBefore = performance.eventLoopUtilization()
  const cpuBefore = process.cpuUsage()
  await new Promise<void>(action)
  const { active, idle } = performance.eventLoopUtilization(loopBefore)
  const { user, system } = process.cpuUsage(cpuBefore)
  const [loopMs, cpuMs, wallMs] = [active, (user + system) / 1_000, active + idle].map(Math.round)
  console.log(`${label}: ${loopMs} ms on the event loop, ${cpuMs} ms of CPU in all threads, ${wallMs} ms elapsed`)
}
