/** Checks what docs/guides/erasure.md says about disks and backups. Each test continues where the last has ended. */
import { randomBytes } from 'node:crypto'
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { brotliDecompressSync } from 'node:zlib'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { createApp } from '../../../../src/app/index.js'
import { connect } from '../../../../src/client/index.js'
import { limits } from '../../../../src/common/base/limits.js'
import { type LocalCluster, startLocalCluster } from '../../../../src/testing/index.js'
import { CliHarness } from '../../../cli/harness.js'
import { List } from '../entities/fixtures.js'
import { rowsWith } from './search.js'

/** Snappy leaves random text as it is. */
const SECRET = randomBytes(16).toString('base64url')
const POLL = { timeout: 40_000, interval: 500 }
let folder: string
let cluster: LocalCluster

const cli = new CliHarness((options) => connect({ ...options, endpoints: cluster.endpoints }))
async function backup(verb: string, ...options: string[]): Promise<void> {
  expect(await cli.run(['backup', verb, join(folder, 'backups'), '--backup-key', 'none', ...options])).toMatchObject({
    exit: 0,
  })
}

async function filesWithSecret(pattern: RegExp): Promise<string[]> {
  const found: string[] = []
  for (const name of (await readdir(folder, { recursive: true })).filter((each) => pattern.test(each))) {
    // It may be a folder, or have been deleted meanwhile.
    const bytes = await readFile(join(folder, name)).catch(() => Buffer.of())
    if (bytes.includes(SECRET) || decompressed(bytes).includes(SECRET)) found.push(name)
  }
  return found
}

function decompressed(bytes: Buffer): Buffer {
  try {
    return brotliDecompressSync(bytes)
  } catch {
    return bytes
  }
}

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'holdfast-erasure-'))
  vi.stubEnv('TMPDIR', folder)
  vi.spyOn(limits, 'historyRetentionMs', 'get').mockReturnValue(5_000)
  cluster = await startLocalCluster({ nodes: 1 })
  const app = await createApp(cluster.db, { name: 'shop', modules: [List], timeout: '1m' })
  await app.entity(List, 'a').add(SECRET)
  await backup('create')
  await app.deleteEntity(List, 'a')
  await app.eraseHistory(List, 'a')
  await app.close()
})

afterAll(async () => {
  await cluster.stop()
  await rm(folder, { recursive: true })
})

it('the data files keep an erased value while its old version is readable, even if they are compacted', async () => {
  await cluster.db.cluster.compact(1)
  expect(await rowsWith(cluster.db, SECRET)).toEqual([])
  expect(await filesWithSecret(/\/state\//)).not.toEqual([])
})

it('a later compaction removes it from the data files', { timeout: 120_000 }, async () => {
  const afterCompaction = () => cluster.db.cluster.compact(1).then(() => filesWithSecret(/\/state\//))
  await expect.poll(afterCompaction, { ...POLL, timeout: 70_000 }).toEqual([])
})

it('the WAL keeps it until later writes have replaced its segment', { timeout: 120_000 }, async () => {
  expect(await filesWithSecret(/\/wal\//)).not.toEqual([])
  for (let count = 0; count < 128; count++) await cluster.db.put('filler', new Uint8Array(2 ** 19))
  await expect.poll(() => filesWithSecret(/node-1/), POLL).toEqual([])
})

it('backups keep it until a later full backup has outlasted their retention', { timeout: 120_000 }, async () => {
  await backup('prune', '--retention', '1s')
  expect(await filesWithSecret(/^backups/)).not.toEqual([])
  const afterPruning = async () => {
    await backup('create', '--full')
    await backup('prune', '--retention', '1s')
    return filesWithSecret(/^backups/)
  }
  await expect.poll(afterPruning, POLL).toEqual([])
})
