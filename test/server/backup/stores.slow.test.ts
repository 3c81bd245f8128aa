// To test against real S3, set HOLDFAST_TEST_S3=s3://BUCKET and the AWS_* variables.
import { randomUUID } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, it, onTestFinished } from 'vitest'
import type { BackupStore } from '../../../src/server/backup/store.js'
import { openStore } from '../../../src/server/backup/stores/open.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { MemoryBackupStore } from '../../sim/store/backup-store.js'
import { startFakeS3 } from './fake-s3.js'

const folder = mkdtempSync(join(tmpdir(), 'holdfast-stores-'))
const { HOLDFAST_TEST_S3: real } = process.env
const fake = real === undefined ? await startFakeS3() : null
afterAll(() => {
  fake?.close()
  rmSync(folder, { recursive: true })
})

async function openForTest(location: string): Promise<BackupStore> {
  const store = await openStore(location)
  onTestFinished(() => store.close())
  return store
}

it.each([
  ['a folder', () => openForTest(join(folder, 'new'))],
  ['S3', () => openForTest(`${real ?? 's3://backups'}/a b/${randomUUID()}/`)],
  ['memory', async () => new MemoryBackupStore(null, new SeededRandom(1))],
])('%s stores, lists and removes files', async (_, open) => {
  const store = await open()
  const names = ['a.1', 'a.2', 'a.3', 'a.4', 'a.5', 'b.1']
  const contentOf = (name: string) => new Uint8Array(Buffer.from(name.repeat(10_000)))
  expect([await store.list('chunks', ''), await store.read('chunks', 'a.1')]).toEqual([[], null])
  await Promise.all(names.map((name) => store.write('chunks', name, contentOf(name))))
  await store.write('manifests', 'a.1', contentOf('other'))
  for (const name of [...names, ...names]) expect(await store.read('chunks', name)).toEqual(contentOf(name))
  expect((await store.list('chunks', 'a.')).toSorted()).toEqual(names.slice(0, 5))
  await store.remove('chunks', ['a.1', 'a.2', 'a.3', 'a.4', 'never there'])
  expect([(await store.list('chunks', '')).toSorted(), await store.list('manifests', '')]).toEqual([
    ['a.5', 'b.1'],
    ['a.1'],
  ])
})

it('an invalid location causes an error instead of appearing empty', async () => {
  for (const location of ['', 'gs://bucket', 's3://', join(folder, 'not mounted', 'backups')])
    await expect(openStore(location)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  const store = await openForTest('s3://no-such-bucket')
  await expect(store.list('manifests', '')).rejects.toThrow("s3://no-such-bucket can't be used: NoSuchBucket")
  await expect(store.read('manifests', 'a')).rejects.toMatchObject({ code: 'NOT_FOUND' })
})
