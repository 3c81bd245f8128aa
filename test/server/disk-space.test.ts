import { execFileSync, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdirSync, statfsSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest'
import { type Holdfast, type HoldfastError, initCluster } from '../../src/client/index.js'
import { limits } from '../../src/common/base/limits.js'
import { runHoldfast } from '../cli/cli-process.js'
import { isFullVolume } from '../support/volume.js'
import { ServerFixture, type TestNode } from './support.js'

const canMount = spawnSync('unshare', ['--mount', 'mount', '-t', 'tmpfs', 'tmpfs', tmpdir()]).status === 0
const POLL = { timeout: 200_000, interval: 500 }
const fixture = new ServerFixture()
const defaults = { ...limits }

// No option shortens the retention, and a node copies the limits when it starts.
beforeAll(() => void Object.assign(limits, { historyRetentionMs: 2_000, sessionRetentionMs: 10_000 }))
afterAll(() => void Object.assign(limits, defaults))
afterEach(async () => {
  for (const node of fixture.nodes) {
    await node.stop()
    spawnSync('umount', ['--lazy', node.directory])
  }
  await fixture.clear()
})

const start = (node: TestNode) => node.start({ walSegmentBytes: limits.walSegmentBytes })

/** Starts a cluster in which each node has its own file system of the given size. */
async function startCluster(sizesMiB: readonly number[]): Promise<Holdfast> {
  const { nodes } = fixture
  for (const size of sizesMiB) {
    const { directory } = await fixture.node()
    mkdirSync(directory)
    execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${size}m,mode=700`, 'tmpfs', directory])
  }
  for (const node of nodes) node.join = nodes.map(({ peer }) => peer)
  await Promise.all(nodes.map(start))
  await initCluster(nodes[0]!.client)
  return fixture.connect(nodes)
}

/** The space in use on the fullest disk. */
function usedBytes(): number {
  const disks = fixture.nodes.map(({ directory }) => statfsSync(directory))
  return Math.max(...disks.map(({ blocks, bfree, bsize }) => (blocks - bfree) * bsize))
}

/** Puts 16 KiB under a random key. Returns the key, or null if the disks are full. */
async function tryPut(db: Holdfast): Promise<string | null> {
  const key = `row ${randomBytes(8).toString('hex')}`
  return db.put(key, randomBytes(16 * 1024)).then(
    () => key,
    (error: HoldfastError) => (error.code === 'DISK_FULL' ? null : Promise.reject(error)),
  )
}

it.skipIf(!canMount).each(isFullVolume ? [[[400]], [[400, 400, 400]], [[300, 520, 520]]] : [[[400]]])(
  'a full cluster with disks of %j MiB restarts, serves scans, backups and deletes, and then frees four fifths of its disks by itself',
  async (sizesMiB) => {
    const db = await startCluster(sizesMiB)
    const keys: string[] = []
    let peakBytes = 0
    // A compaction fills the disk only briefly, so keep trying.
    for (let rejectedRounds = 0; rejectedRounds < 20; ) {
      const written = (await Promise.all(Array.from({ length: 32 }, () => tryPut(db)))).filter((key) => key !== null)
      keys.push(...written)
      peakBytes = Math.max(peakBytes, usedBytes())
      rejectedRounds = written.length > 0 ? 0 : rejectedRounds + 1
      if (rejectedRounds > 0) await new Promise((resolve) => setTimeout(resolve, 100))
    }
    expect(keys.length).toBeGreaterThan(4_000)

    const first = fixture.nodes[0]!
    await first.stop()
    await start(first)
    const scanned: unknown[] = []
    for await (const { key } of db.scan({ prefix: 'row ' })) scanned.push(key)
    expect(scanned).toEqual(keys.sort())
    const backup = await runHoldfast('backup', 'create', join(await fixture.folder(), 'backup'), '-e', first.client)
    expect(backup).toMatchObject({ code: 0 })
    await Promise.all(keys.map((key) => db.delete(key)))

    await expect.poll(usedBytes, POLL).toBeLessThan(peakBytes / 5)
    await expect.poll(() => tryPut(db), POLL).not.toBeNull()
  },
  900_000,
)

it.skipIf(!canMount)(
  'a node recovers by itself when the output of a failed compaction has filled its disk',
  async () => {
    const db = await startCluster([200])
    const node = fixture.nodes[0]!
    const key = (await tryPut(db))!
    await db.put('kept', 1)
    const output = join(node.directory, 'state', '999999.ldb')
    expect(() => writeFileSync(output, Buffer.alloc(200 * 2 ** 20))).toThrow('ENOSPC')
    // Deletes are accepted on a full disk, and eventually need a new block of LevelDB's log.
    await db.delete(key)
    await Promise.all(Array.from({ length: 200 }, (_, index) => db.delete(`absent ${index}`)))

    await node.lines.find(/disk space is available for the state database again/)
    await expect.poll(() => tryPut(db), POLL).not.toBeNull()
    expect(await db.get('kept')).toBe(1)
  },
)
