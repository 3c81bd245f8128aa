import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import type { RangeId, StorageId, Version } from '../../../src/common/base/ids.js'
import { CorruptionFile } from '../../../src/store/storage/leveldb/corruption-file.js'
import { changeLogKey, startOfStorage } from '../../../src/store/storage/state/keys.js'

let directory: string
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'holdfast-damage-'))
})
afterEach(() => rm(directory, { recursive: true }))

test('a flipped bit in the damage file never makes it name something else: then everything counts as damaged', async () => {
  const gap = { from: Buffer.from(startOfStorage(3)), to: Buffer.from(startOfStorage(5)), upTo: 7 as Version }
  const damage = { reason: 'table 5: gone', storages: [3, 4] as StorageId[], changeLogs: [2 as RangeId], gaps: [gap] }
  await (await CorruptionFile.open(directory)).add(damage)
  expect((await CorruptionFile.open(directory)).corruption).toEqual(damage)
  const path = join(directory, 'CORRUPTION.json')
  const whole = await readFile(path)
  let unreadable = 0
  for (let at = 0; at < whole.length * 8; at++) {
    const bytes = Buffer.from(whole)
    bytes[at >> 3]! ^= 1 << (at & 7)
    await writeFile(path, bytes)
    const found = (await CorruptionFile.open(directory)).corruption
    // White space between the members has no meaning.
    if (JSON.stringify(found) === JSON.stringify(damage)) continue
    expect(found).toBe('unreadable')
    unreadable++
  }
  expect(unreadable).toBeGreaterThan(whole.length * 6)
  const file = await CorruptionFile.open(directory)
  const written = { highestStorage: 2, newestVersion: 9 as Version, changeLogs: [1, 8] as RangeId[] }
  const everything = { storages: [1, 2], changeLogs: [1, 8], gaps: [{ to: startOfStorage(3), upTo: 9 }] }
  expect(await file.reconcile(null, written)).toMatchObject(everything)
  expect((await CorruptionFile.open(directory)).corruption).toMatchObject({ storages: [1, 2], changeLogs: [1, 8] })
})

test('damage to the journal of a range that left the node is removed from the file', async () => {
  const gap = { from: changeLogKey(2 as RangeId, 1), to: changeLogKey(2 as RangeId, 9), upTo: 7 as Version }
  const damage = { reason: 'a block', storages: [], changeLogs: [2 as RangeId], gaps: [gap] }
  await (await CorruptionFile.open(directory)).add(damage)
  const written = { highestStorage: 2, newestVersion: 9 as Version }
  const journals = [[1, 2], [1]] as RangeId[][]
  const found: unknown[] = []
  for (const needed of journals)
    found.push(await (await CorruptionFile.open(directory)).reconcile(null, { ...written, changeLogs: needed }))
  expect(found).toMatchObject([{ changeLogs: [2] }, null])
  expect(await readdir(directory)).toEqual([])
})
