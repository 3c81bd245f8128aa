import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { NodeProcess, ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import { fillDisk } from '../../jepsen-like-tests/faults/disk-full.js'
import { LoopDisk } from '../../jepsen-like-tests/faults/loop-disk.js'
import { connect, type Holdfast } from '../../src/client/index.js'
import { freePorts } from '../../src/common/process/free-ports.js'
import { eventually } from '../support/eventually.js'
import { isFullVolume } from '../support/volume.js'
import { CliProcess, runHoldfast } from './cli-process.js'

async function startFixture(options: Parameters<typeof ProcessCluster.start>[0]) {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-backup-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const cluster = await ProcessCluster.start({
    nodes: 1,
    ...options,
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

it('restores a TLS cluster on other nodes to a point in time, with its users, and with its app paused', async () => {
  const { folder, cluster, db } = await startFixture({ hasTls: true, splitAt: ['h', 'q'] })
  const [location, certs] = [join(folder, 'backups'), cluster.certs!]
  const asRoot = ['--certs', join(certs, 'user-root'), '--timeout', '60000']
  const ann = { certs: join(certs, 'client'), user: 'ann', password: 'a secret of ann' }
  await db.auth.putRole('saver', ['backup'])
  await db.auth.putUser('ann', { roles: ['saver'], password: ann.password })
  await db.put([['$app'], 'shop'], null)
  await db.put('a', 1)
  const env = { ...process.env, HOLDFAST_CERTS: ann.certs, HOLDFAST_USER: ann.user, HOLDFAST_PASSWORD: ann.password }
  const follower = new CliProcess(['backup', 'create', location, '--interval', '1s', '-e', cluster.endpoints.join()], {
    env,
  })
  onTestFinished(async () => void (await follower.stop('SIGKILL')))
  await follower.until(/full backup of 3 rows/)
  await db.put('k', 2)
  const { version } = await db.put('z', 3)
  const expected = await all(db)
  const { version: accident } = await db.delete('a')
  await eventually(() => [...follower.out.matchAll(/version (\d+)/g)].some(([, to]) => Number(to) >= accident))
  expect(await follower.stop('SIGTERM')).toBe(0)
  expect(await succeeds('backup', 'verify', location)).toMatch(/^verified/)
  expect(await succeeds('backup', 'prune', location, '--retention', '7d')).toBe('deleted 0 backups\n')
  expect(await succeeds('backup', 'list', location)).toContain('full, changes')

  const addresses = (await freePorts(6)).map((port) => `127.0.0.1:${port}`)
  const peers = addresses.slice(0, 3)
  const nodes = peers.map((peerListen, at) => {
    const directory = join(folder, `node-${at}`)
    const place = { peerListen, listen: addresses[3 + at]!, http: 'off' }
    return new NodeProcess({
      addresses: place,
      directory,
      logFile: `${directory}.log`,
      join: peers,
      flags: ['--certs', join(certs, 'node-all')],
    })
  })
  const second = new ProcessCluster(nodes)
  second.certs = certs
  onTestFinished(() => second.stop())
  const restore = (at: number) => [
    ...['backup', 'restore', location, '--data-dir', nodes[at]!.directory, '--node', `${at + 1}`, '--at', `${version}`],
    ...['--peers', peers.join(), '--name', 'second', '--replicas', '2'],
  ]
  expect((await runHoldfast(...restore(0), '--at', '2020-01-01T00:00Z')).err).toContain('is not covered')
  expect((await runHoldfast('start', '--data-dir', nodes[0]!.directory)).err).toContain(
    'run `holdfast backup restore` again',
  )
  await Promise.all(nodes.map((_, at) => succeeds(...restore(at))))
  expect(await runHoldfast(...restore(0))).toMatchObject({
    code: 5,
    err: expect.stringContaining('expected an empty'),
  })
  expect((await runHoldfast('start', '--data-dir', join(nodes[0]!.directory, 'data'))).err).toContain(
    'it is inside the data',
  )
  for (const node of nodes) node.start()
  const [restored, asAnn] = [
    await second.connect({ timeout: 120_000 }),
    await second.connect({ ...ann, timeout: 120_000 }),
  ]
  onTestFinished(async () => void (await Promise.all([restored.close(), asAnn.close()])))
  expect(await all(asAnn)).toEqual(expected)
  expect((await restored.put('a', 'new', { ifVersion: expected[0]!.version })).version).toBeGreaterThan(accident)
  const { token } = await asAnn.auth.login()
  const withToken = connect({ endpoints: cluster.endpoints, certs: ann.certs, token, timeout: 60_000 })
  await expect(withToken).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
  const at = ['-e', second.endpoints.join(), ...asRoot]
  expect(await runHoldfast('backup', 'create', location, ...at)).toMatchObject({
    code: 5,
    err: expect.stringContaining('WRONG_CLUSTER'),
  })
  expect(await succeeds('app', 'list', ...at)).toMatch(/^shop +paused/m)
  await succeeds('app', 'resume', 'shop', ...at)
  expect(await succeeds('app', 'list', ...at)).toMatch(/^shop +active/m)
})

// This test needs root to mount a file system of its own.
if (isFullVolume) {
  it('a power cut, full disk or kill never leaves a partial backup or a partly restored node that starts', async () => {
    const { folder, cluster, db } = await startFixture({})
    const disk = await LoopDisk.create({ directory: folder, name: 'disk', mebibytes: 320 })
    onTestFinished(() => disk.remove())
    const [location, data] = [join(disk.mountPoint, 'backups'), join(disk.mountPoint, 'data')]
    const backup = ['backup', 'create', location, '--full', '-e', cluster.endpoints.join()]
    const restore = ['backup', 'restore', location, '--data-dir', data]
    const parts = () => readdirSync(join(location, 'chunks')).length
    const cutPower = async (argv: string[], isDue: () => boolean) => {
      await disk.writeCanaries()
      const process = new CliProcess(argv)
      await eventually(() => isDue() || process.child.exitCode !== null)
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
    // Deleting these files frees space in steps. The backup gets enough for one chunk, the first restore too little for
    // a WAL, and the second restore enough for a WAL and half of the rows.
    const ballast = [10, 32].map((mebibytes) => ({ mebibytes, path: join(disk.mountPoint, `ballast ${mebibytes}`) }))
    for (const { path, mebibytes } of ballast) writeFileSync(path, Buffer.alloc(mebibytes * 2 ** 20), { flush: true })
    const [before, free] = [parts(), await fillDisk(disk.mountPoint)]
    for (const [at, argv] of [backup, restore, restore].entries()) {
      if (at !== 1) rmSync(ballast.shift()!.path)
      execFileSync('sync', ['--file-system', disk.mountPoint])
      expect((await runHoldfast(...argv)).err).toMatch(/no space.*DISK_FULL/is)
    }
    expect(parts()).toBe(before)
    await free()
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
}
