import { randomBytes } from 'node:crypto'
import { readdir, readFile } from 'node:fs/promises'
import { join, relative } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { limits } from '../../src/common/base/limits.js'
import { ServerFixture, type TestNode } from './support.js'

const SHORT = { historyRetentionMs: 500, sessionRetentionMs: 500, readPinMs: 500, purgeIntervalMs: 2_000 }
const defaults = { ...limits }
const fixture = new ServerFixture()

beforeAll(() => void Object.assign(limits, SHORT))
afterAll(async () => {
  Object.assign(limits, defaults)
  await fixture.clear()
})

/** Random text, which compression leaves as it is. */
const newSecret = () => randomBytes(18).toString('base64url')

async function filesWith({ directory }: TestNode, secrets: readonly string[]): Promise<string[]> {
  const found: string[] = []
  for (const entry of await readdir(directory, { recursive: true, withFileTypes: true })) {
    // Closing a descriptor of a LOCK file would release this process's lock.
    if (!entry.isFile() || entry.name === 'LOCK') continue
    const path = join(entry.parentPath, entry.name)
    // The node may have replaced the file with one that is not listed, so this counts as a find.
    const bytes = await readFile(path).catch(() => null)
    if (bytes === null || secrets.some((secret) => bytes.includes(secret))) found.push(relative(directory, path))
  }
  return found
}

it('erased keys and values leave all files of idle nodes, even while a follower is down', async () => {
  const nodes = await fixture.cluster(3)
  const running = nodes.slice(0, 2)
  const db = await fixture.connect(running)
  await nodes[2]!.stop()
  // Too little is deleted for a compaction to be worth it. The MANIFEST names the first and last key of each table.
  const kept = Array.from({ length: 200 }, (_, at) => [`m${at}`, newSecret()] as const)
  await Promise.all(kept.map(([key, value]) => db.put(key, value)))
  const [first, last, value] = [newSecret(), newSecret(), newSecret()]
  const secrets = [first, last, value]
  const keys = [`a${first}`, `z${last}`]
  for (const key of keys) await db.put(key, value)
  expect(await filesWith(running[0]!, secrets)).not.toEqual([])
  for (const key of keys) await db.delete(key)

  for (const node of running)
    await expect.poll(() => filesWith(node, secrets), { timeout: 60_000, interval: 500 }).toEqual([])

  await running[0]!.stop()
  await Promise.all([running[0]!.start(), nodes[2]!.start()])
  await running[1]!.stop()
  expect(await db.getMany(kept.map(([key]) => key))).toEqual(kept.map(([, each]) => each))
})
