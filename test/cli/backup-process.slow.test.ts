import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { NodeProcess, ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import { fillDisk } from '../../jepsen-like-tests/faults/disk-full.js'
import { whyNoFsfreeze } from '../../jepsen-like-tests/faults/disk-hang.js'
import { LoopDisk, whyNoLoopDisks } from '../../jepsen-like-tests/faults/loop-disk.js'
import { connect, type Holdfast } from '../../src/client/index.js'
import { limits } from '../../src/common/base/limits.js'
import { freePorts } from '../../src/common/process/free-ports.js'
import { WAIT } from '../support/wait.js'
import { CliProcess, runHoldfast } from './cli-process.js'

async function startFixture() {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-backup-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const cluster = await ProcessCluster.start({
    nodes: 1,
    onCreated: (made) => onTestFinished(() => made.stop()),
  })
  const db = await cluster.connect({ timeout: 60_000 })
  onTestFinished(() => db.close())
  return { folder, cluster, db }
}

async function all(db: Holdfast) {
  const entries = []
  for await (const entry of db.scan()) entries.push(entry)
  return entries
}

async function succeeds(...argv: string[]): Promise<string> {
  const { code, out, err } = await runHoldfast(...argv)
  expect({ code, err }).toMatchObject({ code: 0 })
  return out
}

// Each test continues where the one before it ended.
describe('the encrypted backup of a TLS cluster', () => {
  const password = 'a secret of ann'
  let folder: string
  let location: string
  let original: ProcessCluster
  let db: Holdfast
  /** The version to restore, and the entries that the cluster had then. */
  let target: { version: number; entries: Awaited<ReturnType<typeof all>> }
  /** The version of a delete that came after the target. */
  let accident: number

  const certsOf = (holder: string) => join(original.certs!, holder)

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'holdfast-backup-'))
    location = join(folder, 'backups')
    await succeeds('backup', 'create-key', join(folder, 'backup.key'))
    vi.stubEnv('HOLDFAST_BACKUP_KEY', join(folder, 'backup.key'))
    const onCreated = (created: ProcessCluster) => {
      original = created
    }
    await ProcessCluster.start({ nodes: 1, hasTls: true, splitAt: ['h', 'q'], onCreated })
    db = await original.connect({ timeout: 60_000 })
    await db.auth.putRole('saver', ['backup'])
    await db.auth.putUser('ann', { roles: ['saver'], password })
    await db.put([['$app'], 'shop'], null)
    await db.put('a', 1)
  })
  afterAll(async () => {
    vi.unstubAllEnvs()
    await db?.close()
    await original.stop()
    rmSync(folder, { recursive: true })
  })

  it('follows the changes after a full backup, until SIGTERM', async () => {
    const env = { ...process.env, HOLDFAST_CERTS: certsOf('client'), HOLDFAST_USER: 'ann', HOLDFAST_PASSWORD: password }
    const argv = ['backup', 'create', location, '--interval', '1s', '-e', original.endpoints.join()]
    const follower = new CliProcess(argv, { env })
    onTestFinished(async () => void (await follower.stop('SIGKILL')))
    await follower.until(/full backup of 3 rows/)
    await db.put('k', 2)
    const { version } = await db.put('z', 3)
    target = { version, entries: await all(db) }
    accident = (await db.delete('a')).version
    await expect
      .poll(() => Math.max(...[...follower.out.matchAll(/version (\d+)/g)].map(([, to]) => Number(to))))
      .toBeGreaterThanOrEqual(accident)
    expect(await follower.stop('SIGTERM')).toBe(0)
  })

  it('passes verification', async () => {
    expect(await succeeds('backup', 'verify', location)).toMatch(/^verified/)
  })

  it('is not pruned within its retention', async () => {
    expect(await succeeds('backup', 'prune', location, '--retention', '7d')).toBe('deleted 0 backups\n')
  })

  it('is listed with its changes', async () => {
    expect(await succeeds('backup', 'list', location)).toContain('full, changes')
  })

  describe('restored on three other nodes', () => {
    let peers: string[]
    let nodes: NodeProcess[]
    let restored: ProcessCluster

    beforeAll(async () => {
      const addresses = (await freePorts(6)).map((port) => `127.0.0.1:${port}`)
      peers = addresses.slice(0, 3)
      nodes = peers.map((peerListen, at) => {
        const directory = join(folder, `node-${at}`)
        return new NodeProcess({
          addresses: { peerListen, listen: addresses[3 + at]!, http: 'off' },
          directory,
          logFile: `${directory}.log`,
          join: peers,
          flags: ['--certs', certsOf('node-all')],
        })
      })
      restored = new ProcessCluster(nodes)
      restored.certs = original.certs
    })
    afterAll(() => restored.stop())

    const restore = (at: number) => [
      ...['backup', 'restore', location, '--data-dir', nodes[at]!.directory, '--node', `${at + 1}`],
      ...['--at', `${target.version}`, '--peers', peers.join(), '--name', 'second', '--replicas', '2'],
    ]
    const asRoot = () => ['-e', restored.endpoints.join(), '--certs', certsOf('user-root'), '--timeout', '60000']

    async function connectAsAnn(): Promise<Holdfast> {
      const client = await restored.connect({ certs: certsOf('client'), user: 'ann', password, timeout: 120_000 })
      onTestFinished(() => client.close())
      return client
    }

    it('fails for a time that it does not cover, and then the node does not start', async () => {
      expect((await runHoldfast(...restore(0), '--at', '2020-01-01T00:00Z')).err).toContain('is not covered')
      const { err } = await runHoldfast('start', '--data-dir', nodes[0]!.directory)
      expect(err).toContain('run `holdfast backup restore` again')
    })

    it('can be repeated after a failure, but not after a success', async () => {
      await Promise.all(nodes.map((_, at) => succeeds(...restore(at))))
      expect(await runHoldfast(...restore(0))).toMatchObject({
        code: 5,
        err: expect.stringContaining('expected an empty'),
      })
    })

    it('does not let a node start inside the restored directory', async () => {
      const { err } = await runHoldfast('start', '--data-dir', join(nodes[0]!.directory, 'data'))
      expect(err).toContain('it is inside the data')
    })

    it('has the users and the entries of the chosen point in time', async () => {
      for (const node of nodes) node.start()
      expect(await all(await connectAsAnn())).toEqual(target.entries)
    })

    it('keeps the versions of entries, and continues above all versions of the original', async () => {
      const root = await restored.connect({ timeout: 120_000 })
      onTestFinished(() => root.close())
      const { version } = await root.put('a', 'new', { ifVersion: target.entries[0]!.version })
      expect(version).toBeGreaterThan(accident)
    })

    it('issues tokens that the original rejects', async () => {
      const ann = await connectAsAnn()
      const { token } = await ann.auth.login()
      const connecting = connect({ endpoints: original.endpoints, certs: certsOf('client'), token, timeout: 60_000 })
      await expect(connecting).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
    })

    it("cannot add to the original's backups", async () => {
      expect(await runHoldfast('backup', 'create', location, ...asRoot())).toMatchObject({
        code: 5,
        err: expect.stringContaining('WRONG_CLUSTER'),
      })
    })

    it('keeps its apps paused until they are resumed', async () => {
      expect(await succeeds('app', 'list', ...asRoot())).toMatch(/^shop +paused/m)
      expect(await succeeds('app', 'resume', 'shop', '--yes', ...asRoot())).toContain('same idempotency keys')
      expect(await succeeds('app', 'list', ...asRoot())).toMatch(/^shop +no host/m)
    })
  })
})

/** Fills the disk except for `bytes`. Resolves to a function that frees the space. */
async function leaveFreeSpace({ mountPoint }: LoopDisk, bytes: number): Promise<() => Promise<void>> {
  // ext4 reuses the blocks of a deleted file only after a journal commit.
  const sync = () => execFileSync('sync', ['--file-system', mountPoint])
  const ballast = join(mountPoint, 'ballast')
  sync()
  writeFileSync(ballast, Buffer.alloc(bytes), { flush: true })
  const free = await fillDisk(mountPoint)
  rmSync(ballast)
  sync()
  return async () => {
    await free()
    sync()
  }
}

const noDisks = (await whyNoLoopDisks()) ?? (await whyNoFsfreeze())

describe.skipIf(noDisks !== null)('on a file system of its own (needs root and loop devices)', () => {
  it('a power cut, full disk or kill never leaves a partial backup or a partly restored node that starts', async () => {
    const { folder, cluster, db } = await startFixture()
    const disk = await LoopDisk.create({ directory: folder, name: 'disk', mebibytes: 320 })
    onTestFinished(() => disk.remove())
    const [location, data] = [join(disk.mountPoint, 'backups'), join(disk.mountPoint, 'data')]
    const backup = ['backup', 'create', location, '--backup-key', 'none', '--full', '-e', cluster.endpoints.join()]
    const restore = ['backup', 'restore', location, '--backup-key', 'none', '--data-dir', data]
    const parts = () => readdirSync(join(location, 'chunks')).length
    const cutPower = async (argv: string[], isDue: () => boolean) => {
      await disk.writeCanaries()
      const process = new CliProcess(argv)
      await vi.waitUntil(() => isDue() || process.child.exitCode !== null, WAIT)
      await process.stop('SIGKILL')
      await disk.cutPower()
    }
    for (let n = 0; n < 20; n++) await db.put(`row ${n}`, randomBytes(1_000_000))
    await cutPower(backup, () => false)
    expect(await succeeds('backup', 'verify', location)).toContain('verified 1 backup')
    for (const more of [1, 3, 6]) {
      const before = parts()
      await cutPower(backup, () => parts() >= before + more)
      await succeeds('backup', 'verify', location)
    }
    const before = parts()
    // No case may have room for all 20 rows. A restore would then succeed or fail, depending on when LevelDB flushes.
    const halfOfRowsBytes = 10_000_000
    const shortages = [
      { argv: backup, roomFor: 'one chunk', bytes: halfOfRowsBytes },
      { argv: restore, roomFor: 'half of a WAL', bytes: limits.walSegmentBytes / 2 },
      { argv: restore, roomFor: 'a WAL and half of the rows', bytes: limits.walSegmentBytes + halfOfRowsBytes },
    ]
    for (const { argv, roomFor, bytes } of shortages) {
      const free = await leaveFreeSpace(disk, bytes)
      expect((await runHoldfast(...argv)).err, `with room for ${roomFor}`).toMatch(/no space.*DISK_FULL/is)
      await free()
    }
    expect(parts()).toBe(before)
    rmSync(data, { recursive: true })

    await cutPower(restore, () => existsSync(join(data, 'state')))
    if (existsSync(join(data, 'RESTORING'))) {
      expect((await runHoldfast('start', '--data-dir', data)).err).toContain('run `holdfast backup restore` again')
      await cutPower(restore, () => false)
    }
    const [listen, peerListen] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`)
    const node = new CliProcess([
      'start',
      '--data-dir',
      data,
      '--listen',
      listen!,
      '--peer-listen',
      peerListen!,
      '--http',
      'off',
    ])
    onTestFinished(async () => void (await node.stop('SIGKILL')))
    const restored = await connect({ endpoints: listen!, timeout: 120_000 })
    onTestFinished(() => restored.close())
    expect(await all(restored)).toEqual(await all(db))
  })
})
