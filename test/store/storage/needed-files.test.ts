import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { ManifestTail } from '../../../src/store/storage/leveldb/manifest.js'
import { NeededFiles } from '../../../src/store/storage/leveldb/needed-files.js'

const TABLES = 1_000

it('a busy node checks many tables in few turns of its event loop', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'holdfast-needed-'))
  onTestFinished(() => rm(directory, { recursive: true }))
  const tables = () => Array.from({ length: TABLES }, (_, at) => at + 1)
  const files = new NeededFiles({ directory, manifest: new ManifestTail(directory), tables })
  let turns = 0
  const takeTurn = () => {
    turns++
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2)
    next = setImmediate(takeTurn)
  }
  let next = setImmediate(takeTurn)
  const lost = await files.findLost().finally(() => clearImmediate(next))
  expect(lost).toHaveLength(TABLES + 1)
  expect(turns).toBeLessThan(TABLES)
})
