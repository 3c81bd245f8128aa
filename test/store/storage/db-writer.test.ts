import { expect, it } from 'vitest'
import { NO_VERSION } from '../../../src/common/base/ids.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import { DbWriter } from '../../../src/store/storage/state/db-writer.js'
import { ReadBarrier } from '../../../src/store/storage/state/read-barrier.js'
import type { StateDb } from '../../../src/store/storage/types.js'
import { StepScheduler } from './step-scheduler.js'

type Done = (error: Error | null) => void

it('repeats a write that succeeded after another failed on a full disk, before reporting it as done', () => {
  const steps = new StepScheduler()
  const writer = new DbWriter({
    db: {
      reopen: (_: unknown, done: (error: Error | null, corruption: null) => void) => done(null, null),
    } as unknown as StateDb,
    barrier: new ReadBarrier(steps.clock),
    clock: steps.clock,
    fatal: (reason) => {
      throw new Error(reason)
    },
    logger: silentLogger,
    extent: () => ({ newestVersion: NO_VERSION, changeLogs: [] }),
    onCorruption: () => {},
  })
  const open: { what: string; done: Done }[] = []
  const ended: string[] = []
  const attempt = (what: string) =>
    writer.submit({ exclusive: false, write: (done) => open.push({ what, done }), done: () => ended.push(what) })
  const answer = (error: Error | null) => open.shift()!.done(error)
  attempt('batch')
  attempt('sync')
  answer(Object.assign(new Error('full'), { code: 'ENOSPC' }))
  // The sync succeeds, but a partial record of the failed batch may hide its marker when the database is reopened.
  answer(null)
  expect([ended, writer.isFull]).toEqual([[], true])
  steps.runAll()
  expect(open.map(({ what }) => what)).toEqual(['batch', 'sync'])
  answer(null)
  answer(null)
  expect([ended, writer.isFull]).toEqual([['batch', 'sync'], false])
})
