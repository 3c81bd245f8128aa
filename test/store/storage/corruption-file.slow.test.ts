import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import type { RangeId, StorageId, Version } from '../../../src/common/base/ids.js'
import { CorruptionFile } from '../../../src/store/storage/leveldb/corruption-file.js'
import { changeLogKey, startOfStorage } from '../../../src/store/storage/state/keys.js'

let directory: string
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'holdfast-corruption-'))
})
afterEach(() => rm(directory, { recursive: true }))

test('a flipped bit in the corruption file is detected, and then all data counts as corrupt', async () => {
  const gap = { from: Buffer.from(startOfStorage(3)), to: Buffer.from(startOfStorage(5)), upTo: 7 as Version }
  const corruption = {
    reason: 'table 5: gone',
    storages: [3, 4] as StorageId[],
    changeLogs: [2 as RangeId],
    gaps: [gap],
  }
  await (await CorruptionFile.open(directory)).add(corruption)
  expect((await CorruptionFile.open(directory)).corruption).toEqual(corruption)
  const path = join(directory, 'CORRUPTION.json')
  const intact = await readFile(path)
  let unreadable = 0
  for (let at = 0; at < intact.length * 8; at++) {
    const bytes = Buffer.from(intact)
    bytes[at >> 3]! ^= 1 << (at & 7)
    await writeFile(path, bytes)
    const found = (await CorruptionFile.open(directory)).corruption
    // The flip only changed whitespace.
    if (JSON.stringify(found) === JSON.stringify(corruption)) continue
    expect(found).toBe('unreadable')
    unreadable++
  }
  expect(unreadable).toBeGreaterThan(intact.length * 6)
  const file = await CorruptionFile.open(directory)
  const extent = { highestStorage: 2, newestVersion: 9 as Version, changeLogs: [1, 8] as RangeId[] }
  const everything = { storages: [1, 2], changeLogs: [1, 8], gaps: [{ to: startOfStorage(3), upTo: 9 }] }
  expect(await file.reconcile(null, extent)).toMatchObject(everything)
  expect((await CorruptionFile.open(directory)).corruption).toMatchObject({ storages: [1, 2], changeLogs: [1, 8] })
})

test('corruption in the change log of a range that left the node is cleared at startup', async () => {
  const gap = { from: changeLogKey(2 as RangeId, 1), to: changeLogKey(2 as RangeId, 9), upTo: 7 as Version }
  const corruption = { reason: 'a block', storages: [], changeLogs: [2 as RangeId], gaps: [gap] }
  await (await CorruptionFile.open(directory)).add(corruption)
  const extent = { highestStorage: 2, newestVersion: 9 as Version }
  const changeLogs = [[1, 2], [1]] as RangeId[][]
  const found: unknown[] = []
  for (const needed of changeLogs)
    found.push(await (await CorruptionFile.open(directory)).reconcile(null, { ...extent, changeLogs: needed }))
  expect(found).toMatchObject([{ changeLogs: [2] }, null])
  expect(await readdir(directory)).toEqual([])
})
