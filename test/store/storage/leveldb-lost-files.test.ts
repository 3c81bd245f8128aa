import { copyFile, mkdtemp, readdir, rename, rm, truncate, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import type { StorageId } from '../../../src/common/base/ids.js'
import type { LevelDb } from '../../../src/store/storage/leveldb/database.js'
import { openStateDb } from '../../../src/store/storage/leveldb/open.js'

const OPTIONS = { directoryToken: 'token', marker: 0, verifyAll: false, nextStorage: 1 as StorageId }

let directory: string
let db: LevelDb

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'holdfast-lost-files-'))
  // Opening the database again writes its log to a table.
  await (await openStateDb(directory, OPTIONS)).db.close()
  db = (await openStateDb(directory, OPTIONS)).db
  expect(await db.findLostFiles()).toEqual([])
})

afterEach(async () => {
  await db.close()
  await rm(directory, { recursive: true })
})

async function nameOf(pattern: RegExp): Promise<string> {
  return (await readdir(directory)).find((name) => pattern.test(name))!
}

const remove = (path: string) => rm(path)

async function replaceWithCopy(path: string): Promise<void> {
  await copyFile(path, `${path}.new`)
  await rename(`${path}.new`, path)
}

async function replaceWithOther(path: string): Promise<void> {
  await writeFile(`${path}.new`, 'other')
  await rename(`${path}.new`, path)
}

it.each([
  ['a deleted log', /\.log$/, remove],
  ['a log that was replaced, even with a copy', /\.log$/, replaceWithCopy],
  ['a deleted table', /\.ldb$/, remove],
  ['a table that was replaced with another file', /\.ldb$/, replaceWithOther],
  ['a deleted MANIFEST', /^MANIFEST/, remove],
  ['a MANIFEST that was replaced, even with a copy', /^MANIFEST/, replaceWithCopy],
  ['an emptied MANIFEST', /^MANIFEST/, (path: string) => truncate(path)],
  ['a deleted CURRENT', /^CURRENT/, remove],
])('%s is lost', async (_, pattern, damage) => {
  const name = await nameOf(pattern)
  await damage(join(directory, name))
  expect(await db.findLostFiles()).toEqual([name])
})

it('a table that was replaced with a copy is not lost', async () => {
  await replaceWithCopy(join(directory, await nameOf(/\.ldb$/)))
  expect(await db.findLostFiles()).toEqual([])
})
