import { randomBytes } from 'node:crypto'
import { copyFile, cp, readdir, rename, rm, truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, afterEach, describe, expect, it } from 'vitest'
import { rejoinNode } from '../../src/server/offline/rejoin.js'
import { restoreNode } from '../../src/server/offline/restore.js'
import { runHoldfast } from '../cli/cli-process.js'
import { ServerFixture, type TestNode, waitUntilServing } from './support.js'

const LOST = /^error: data files were deleted or replaced/
const HTTP = { http: '127.0.0.1:0' }
const SMALL_MEMTABLE = { cacheBytes: 16 * 2 ** 20 }

const remove = (path: string) => rm(path, { recursive: true })
const get = (node: TestNode, path: string) => fetch(`http://${node.http}${path}`)

async function filesIn(folder: string, pattern = /./): Promise<string[]> {
  return (await readdir(folder)).filter((name) => pattern.test(name)).map((name) => join(folder, name))
}

async function forEachFile(folder: string, pattern: RegExp, action: (path: string) => Promise<void>): Promise<void> {
  for (const path of await filesIn(folder, pattern)) await action(path)
}

async function replaceWithCopy(path: string): Promise<void> {
  await cp(path, `${path}.copy`, { recursive: true })
  await remove(path)
  await rename(`${path}.copy`, path)
}

describe.concurrent('a node notices, refuses writes, and keeps running', () => {
  const fixtures: ServerFixture[] = []
  afterAll(() => Promise.all(fixtures.map((fixture) => fixture.clear())))

  type Damage = (paths: { root: string; wal: string; state: string }, write: () => Promise<unknown>) => Promise<unknown>
  const cases: [string, RegExp, Damage][] = [
    ['the WAL segments are deleted', /wal\/\d+\.seg/, ({ wal }) => forEachFile(wal, /seg$/, remove)],
    ['wal/ is deleted', /wal\/\d+\.seg/, ({ wal }) => remove(wal)],
    ['wal/ is replaced with a copy', /wal\/\d+\.seg/, ({ wal }) => replaceWithCopy(wal)],
    ['the WAL segments are emptied', /wal\/\d+\.seg/, ({ wal }) => forEachFile(wal, /seg$/, truncate)],
    [
      'an older copy is written over a WAL segment',
      /wal\/\d+\.seg/,
      async ({ root, wal }, write) => {
        const [segment] = await filesIn(wal)
        await copyFile(segment!, `${root}.old`)
        await write()
        await copyFile(`${root}.old`, segment!)
      },
    ],
    ['state/ is replaced with a copy', /state\/MANIFEST/, ({ state }) => replaceWithCopy(state)],
    ['node.json is overwritten', /node\.json/, ({ root }) => writeFile(join(root, 'node.json'), '{}')],
    ['FORMAT is deleted', /FORMAT/, ({ root }) => remove(join(root, 'FORMAT'))],
    ['the whole directory is deleted', /FORMAT, node\.json, wal.*state/, ({ root }) => remove(root)],
  ]
  it.for(cases)('if %s', async ([, named, damage], { expect }) => {
    const fixture = new ServerFixture()
    fixtures.push(fixture)
    const node = await (await fixture.node()).start(HTTP)
    await fixture.init(node)
    const db = await fixture.connect([node])
    await db.put('a', 1)
    const root = node.directory
    await damage({ root, wal: join(root, 'wal'), state: join(root, 'state') }, () => db.put('a', 1))
    await node.lines.find(LOST)
    // A sync may notice the damage first, and names only what it checks.
    await expect.poll(async () => (await db.cluster.status()).nodes[0]!.lostFiles?.join(', ')).toMatch(named)
    await expect(db.put('b', 1)).rejects.toThrow('were deleted or replaced')
    expect(await db.getMany(['a', 'b'])).toEqual([1, undefined])
    expect(await (await get(node, '/readyz')).json()).toEqual({ ready: false, reason: 'data files lost' })
    expect(await (await get(node, '/metrics')).text()).toContain('holdfast_data_files_lost 1')
    expect((await get(node, '/livez')).status).toBe(200)
  })
})

describe('with real nodes', () => {
  const fixture = new ServerFixture()
  afterEach(() => fixture.clear())

  it.each([
    ['the WAL segments', ({ directory }: TestNode) => forEachFile(join(directory, 'wal'), /./, remove)],
    ['all files', ({ directory }: TestNode) => remove(directory)],
  ])('a backup saves every acknowledged write after %s of all three nodes were deleted', async (_, damage) => {
    const nodes = await fixture.cluster(3, ['key 5'])
    const db = await fixture.connect(nodes)
    const acknowledged: string[] = []
    const write = async () => {
      const key = `key ${acknowledged.length}`
      await db.put(key, key)
      acknowledged.push(key)
    }
    for (let count = 0; count < 10; count++) await write()
    for (const node of nodes) await damage(node)
    await expect.poll(() => write().catch(() => nodes.every(({ lines }) => lines.count(LOST) > 0))).toBe(true)

    const location = join(await fixture.folder(), 'backups')
    const endpoints = ['--endpoints', nodes[0]!.client]
    expect(await runHoldfast('status', ...endpoints)).toMatchObject({ code: 3, out: expect.stringContaining('backup') })
    const backup = await runHoldfast('backup', 'create', location, '--backup-key', 'none', ...endpoints)
    expect(backup).toMatchObject({ code: 0 })
    await Promise.all(nodes.map((node) => node.stop({ drain: false })))
    const restored = await fixture.node()
    await restoreNode({ location, backupKey: 'none', dataDir: restored.directory, peers: [restored.peer] })
    await restored.start()
    expect(await (await fixture.connect([restored])).getMany(acknowledged)).toEqual(acknowledged)
  })

  it('a single affected node rejoins, and gets the writes that the others have acknowledged meanwhile', async () => {
    const nodes = await fixture.cluster(3)
    const [healthy, , affected] = nodes as [TestNode, TestNode, TestNode]
    const db = await fixture.connect(nodes)
    const id = affected.id!
    await remove(affected.directory)
    await affected.lines.find(LOST)
    await db.put('a', 1)
    await affected.stop()
    await rejoinNode({ dataDir: affected.directory, from: { node: id, join: healthy.peer } })
    await affected.start(HTTP)
    await expect.poll(async () => (await get(affected, '/readyz')).status).toBe(200)
    await healthy.stop()
    expect(await db.get('a')).toBe(1)
  })

  it.each(['wal', 'state'])(
    'a busy node survives needing a new file in %s/, and resumes once that is back',
    async (name) => {
      const node = await (await fixture.node()).start(SMALL_MEMTABLE)
      await fixture.init(node)
      const db = await fixture.connect([node])
      const folder = join(node.directory, name)
      await rename(folder, `${folder}.away`)
      const write = () => db.put('large', randomBytes(1_000_000), { timeout: '1s' })
      await Promise.allSettled(Array.from({ length: 10 }, write))
      await node.lines.find(LOST)
      await rename(`${folder}.away`, folder)
      await expect.poll(() => db.put('a', 1)).toHaveProperty('version')
      await node.stop()
      await node.start()
      await waitUntilServing(db, { nodes: 1, ranges: 2 })
      expect(await db.get('a')).toBe(1)
    },
  )

  it('a node raises no alarm while it deletes its own segments, logs and tables', async () => {
    const node = await (await fixture.node()).start(SMALL_MEMTABLE)
    await fixture.init(node)
    const db = await fixture.connect([node])
    for (let round = 0; round < 8; round++) {
      for (let key = 0; key < 12; key++) await db.put(`key ${key}`, randomBytes(1_000_000))
      await db.cluster.compact(node.id!)
    }
    expect(node.lines.count(/deleted a WAL segment/)).toBeGreaterThan(0)
    expect(node.lines.count(LOST)).toBe(0)
  })
})
