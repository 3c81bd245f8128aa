import { execFileSync, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdirSync, rmSync, statfsSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest'
import { type Holdfast, type HoldfastError, initCluster } from '../../src/client/index.js'
import { limits } from '../../src/common/base/limits.js'
import { CliProcess, runHoldfast } from '../cli/cli-process.js'
import { ServerFixture, type TestNode } from './support.js'

const canMount = spawnSync('unshare', ['--mount', 'mount', '-t', 'tmpfs', 'tmpfs', tmpdir()]).status === 0
const POLL = { timeout: 200_000, interval: 500 }
const fixture = new ServerFixture()
const defaults = { ...limits }

// No option shortens the retention, and a node copies the limits when it starts. A session must outlast a slow call.
// The history must outlast a slow scan or backup, because a full node does not extend it for them.
beforeAll(() => void Object.assign(limits, { historyRetentionMs: 30_000, sessionRetentionMs: 30_000 }))
afterAll(() => void Object.assign(limits, defaults))
afterEach(async () => {
  for (const node of fixture.nodes) {
    await node.stop()
    spawnSync('umount', ['--lazy', node.directory])
  }
  await fixture.clear()
})

const start = (node: TestNode) => node.start({ walSegmentBytes: limits.walSegmentBytes })

/** A node that has its own file system, and was not started yet. */
async function nodeWithDisk(sizeMiB: number): Promise<TestNode> {
  const node = await fixture.node()
  mkdirSync(node.directory)
  execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${sizeMiB}m,mode=700`, 'tmpfs', node.directory])
  return node
}

/** Takes all free space except `leftBytes`, as another program could. Returns the function that frees it. */
function fillDisk({ directory }: TestNode, leftBytes = 0): () => void {
  const path = join(directory, '.filler')
  expect(() => writeFileSync(path, Buffer.alloc(200 * 2 ** 20))).toThrow('ENOSPC')
  truncateSync(path, statSync(path).size - leftBytes)
  return () => rmSync(path)
}

/** Starts a cluster in which each node has its own file system of the given size. */
async function startCluster(sizesMiB: readonly number[]): Promise<Holdfast> {
  const { nodes } = fixture
  for (const size of sizesMiB) await nodeWithDisk(size)
  for (const node of nodes) node.join = nodes.map(({ peer }) => peer)
  await Promise.all(nodes.map(start))
  await initCluster(nodes[0]!.client)
  return fixture.connect(nodes)
}

/** The space in use on the fullest disk. */
function usedBytes(): number {
  const disks = fixture.nodes.map(({ directory }) => statfsSync(directory))
  return Math.max(...disks.map(({ blocks, bfree, frsize }) => (blocks - bfree) * frsize))
}

/** Puts 16 KiB under a random key. Returns the key, or null if the disks are full. */
async function tryPut(db: Holdfast): Promise<string | null> {
  const key = `row ${randomBytes(8).toString('hex')}`
  return db.put(key, randomBytes(16 * 1024)).then(
    () => key,
    (error: HoldfastError) => (error.code === 'DISK_FULL' ? null : Promise.reject(error)),
  )
}

it.skipIf(!canMount).each([[[400]], [[400, 400, 400]], [[300, 520, 520]]])(
  'a full cluster with disks of %j MiB restarts, serves scans, backups and deletes, and then frees four fifths of its disks by itself',
  async (sizesMiB) => {
    const db = await startCluster(sizesMiB)
    const keys: string[] = []
    let peakBytes = 0
    // A compaction fills the disk only briefly, so keep trying.
    for (let rejectedRounds = 0; rejectedRounds < 20;) {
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
    const location = join(await fixture.folder(), 'backup')
    const backup = await runHoldfast('backup', 'create', location, '--backup-key', 'none', '-e', first.client)
    expect(backup.code, backup.err).toBe(0)
    while (keys.length > 0) await Promise.all(keys.splice(0, 1_000).map((key) => db.delete(key)))

    await expect.poll(usedBytes, POLL).toBeLessThan(peakBytes / 5)
    await expect.poll(() => tryPut(db), POLL).not.toBeNull()
  },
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

/** Deletes 'deleted', and enough other keys that LevelDB's log needs a new block. */
async function deleteMany(db: Holdfast): Promise<void> {
  await Promise.all(Array.from({ length: 200 }, (_, index) => db.delete(`absent ${index}`)))
  await db.delete('deleted')
}

it.skipIf(!canMount).each(['stop()', 'stop() during a compaction', 'SIGTERM'])(
  'a node without any free space stops on %s, and restarts with all acknowledged writes',
  async (how) => {
    const node = await nodeWithDisk(150)
    const argv = ['start', '--data-dir', node.directory, '--listen', node.client, '--peer-listen', node.peer]
    const cli = how === 'SIGTERM' ? new CliProcess(argv) : null
    fixture.onCleanup(async () => cli?.stop('SIGKILL'))
    await (cli?.until(/init/) ?? start(node))
    await fixture.init(node)
    const db = await fixture.connect([node])
    await Promise.all([db.put('kept', 1), db.put('deleted', 1)])
    const free = fillDisk(node)
    if (how.endsWith('compaction')) db.cluster.compact(1).catch(() => {})
    await deleteMany(db)

    if (cli === null) await node.stop()
    else expect(await cli.stop('SIGTERM')).toBe(0)
    free()
    await start(node)
    expect(await db.getMany(['kept', 'deleted'])).toEqual([1, undefined])
  },
)

it.skipIf(!canMount)('a node whose WAL has no space stops, and fails to start until space is freed', async () => {
  const node = await nodeWithDisk(50)
  const options = { walSegmentBytes: 2 ** 20 }
  await fixture.init(await node.start(options))
  const db = await fixture.connect([node])
  await db.put('kept', 1)
  const free = fillDisk(node, 2 ** 19)
  await expect(async () => {
    for (;;) await db.delete('absent', { timeout: 5_000 })
  }).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })

  await node.stop()
  // The end of the last segment may still have room to record a start.
  await expect(async () => {
    for (let attempt = 0; attempt < 10; attempt++) await (await node.start(options)).stop()
  }).rejects.toMatchObject({ code: 'DISK_FULL' })
  free()
  await node.start(options)
  expect(await db.get('kept')).toBe(1)
})
