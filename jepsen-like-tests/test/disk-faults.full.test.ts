import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, mkdtemp, open, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { startNode } from '../../src/server/index.js'
import { fillDisk } from '../faults/disk-full.js'
import { hangDisk, whyNoFsfreeze } from '../faults/disk-hang.js'
import { deviceOf, slowDisk, whyNoSlowDisks } from '../faults/disk-slow.js'
import { FsyncErrors, whyNoFsyncErrors } from '../faults/fsync-errors.js'
import { LoopDisk, whyNoLoopDisks } from '../faults/loop-disk.js'
import { LossyDisk, parseExtents, whyNoLossyDisks, zeroExtents } from '../faults/lossy-disk.js'
import { slowNode, whyNoSlowNodes } from '../faults/slow-node.js'
import { cutPowerWithTornWrites, differingSectors } from '../faults/torn-writes.js'
import { Scope } from '../runner/command.js'

const run = promisify(execFile)
const MiB = 1024 * 1024
const noFsync = await whyNoFsyncErrors()
const noDisks = (await whyNoLoopDisks()) ?? (await whyNoFsfreeze())
const noLossyDisks = await whyNoLossyDisks()
const noGroups = (await whyNoSlowDisks()) ?? (await whyNoSlowNodes())
const skipNote = (reason: string | null): string => (reason === null ? '' : ` (${reason})`)

let scope = new Scope()
let directory: string
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'holdfast-disk-faults-'))
  scope.defer(directory, () => rm(directory, { recursive: true }))
})
afterEach(async () => {
  await scope.close()
  scope = new Scope()
})

/** Drops the file from the cache, so that the next read comes from the disk. */
async function dropFromCache(path: string): Promise<void> {
  await run('dd', [`if=${path}`, 'iflag=nocache', 'count=0'])
}

function child(command: string, ...args: string[]): ChildProcess {
  const process = spawn(command, args, { stdio: 'ignore' })
  scope.defer(command, () => process.kill('SIGKILL'))
  return process
}

it('sectors differ if any of their bytes differs, or if they are not on the disk', () => {
  const onDisk = Buffer.alloc(1_100, 'a')
  const written = Buffer.alloc(2_000, 'a')
  written[600] = 1
  expect(differingSectors(written, onDisk)).toEqual([512, 1_024, 1_536])
  expect(differingSectors(onDisk, onDisk)).toEqual([])
})

it('parses the extents of a file from the output of filefrag', () => {
  const message = `Filesystem type is: ef53
File size of wal/0000000001.seg is 33554432 (8192 blocks of 4096 bytes)
 ext:     logical_offset:        physical_offset: length:   expected: flags:
   0:        0..       1:      34816..     34817:      2:
   1:        2..    8191:      40960..     49149:   8190:      34818: last,eof
wal/0000000001.seg: 2 extents found`
  expect(parseExtents(message)).toEqual([
    { offset: 34_816 * 4_096, length: 8_192 },
    { offset: 40_960 * 4_096, length: 8_190 * 4_096 },
  ])
})

it('splits a device number into major and minor as the kernel does', () => {
  expect(deviceOf(0x0700)).toBe('7:0')
  expect(deviceOf(0xfe01)).toBe('254:1')
  expect(deviceOf(0x100703)).toBe('7:259')
})

it.skipIf(noFsync !== null)(`fsync fails only while the fault is active${skipNote(noFsync)}`, async () => {
  const errors = await FsyncErrors.create({ directory, name: 'node-1' })
  const program = "const f = fs.openSync(process.argv[1], 'w'); fs.fsyncSync(f); fs.fdatasyncSync(f)"
  const synced = () =>
    run(process.execPath, ['-e', program, join(directory, 'file')], { env: { ...process.env, ...errors.env } })
  await synced()
  await errors.enable()
  await expect(synced()).rejects.toThrow('EIO')
  await errors.disable()
  await synced()
})

describe.skipIf(noDisks !== null)(`a loop disk${skipNote(noDisks)}`, () => {
  let disk: LoopDisk
  beforeEach(async () => {
    disk = await LoopDisk.create({ directory, name: 'disk', mebibytes: 64 })
    scope.defer(disk.mountPoint, () => disk.remove())
  })

  it('has no space while it is full, and has space again afterwards', async () => {
    const path = join(disk.mountPoint, 'file')
    const freeSpace = await fillDisk(disk.mountPoint)
    await expect(writeFile(path, Buffer.alloc(1024 * 1024))).rejects.toMatchObject({ code: 'ENOSPC' })
    await freeSpace()
    await writeFile(path, Buffer.alloc(1024 * 1024))
  })

  it('keeps a node from starting while it is full, with a clear message, and has all data afterwards', async () => {
    const dataDir = join(disk.mountPoint, 'data')
    const start = async () => {
      const options = { dataDir, listen: '127.0.0.1:0', peerListen: '127.0.0.1:0', join: [] }
      const node = await startNode({
        ...options,
        walSegmentBytes: 4 * MiB,
        logger: { debug() {}, info() {}, warn() {}, error() {} },
      })
      scope.defer('node', () => node.stop())
      return node
    }
    await (await start()).stop()
    const before = await readFile(join(dataDir, 'node.json'))
    const freeSpace = await fillDisk(disk.mountPoint)
    await expect(start()).rejects.toMatchObject({
      code: 'DISK_FULL',
      message: expect.stringContaining(`no space is left on the device of the data directory ${dataDir}`),
    })
    await freeSpace()
    await start()
    expect(await readFile(join(dataDir, 'node.json'))).toEqual(before)
  })

  it('blocks all writes while it hangs', async () => {
    const thaw = await hangDisk(disk.mountPoint)
    scope.defer('thaw', thaw)
    const writing = child('dd', 'if=/dev/zero', `of=${join(disk.mountPoint, 'file')}`, 'bs=4096', 'count=1')
    const ended = once(writing, 'exit')
    await expect.poll(() => readFile(`/proc/${writing.pid}/status`, 'utf8')).toMatch(/^State:\tD/m)
    await thaw()
    expect((await ended)[0]).toBe(0)
  })

  it('keeps all synced sectors and some unsynced ones after a power cut', async () => {
    const data = join(disk.mountPoint, 'data')
    await mkdir(join(data, 'wal'), { recursive: true })
    const path = join(data, 'wal', '0000000001.seg')
    const file = await open(path, 'w')
    await file.writeFile(Buffer.alloc(64 * 1024, 'old'))
    await file.sync()
    await run('sync', ['--file-system', disk.mountPoint])
    await disk.writeCanaries()
    await file.write(Buffer.alloc(16 * 1024, 'new'), 0, 16 * 1024, 32 * 1024)
    await file.close()
    let even = 0
    const { kept, lost, wasCut } = await cutPowerWithTornWrites(disk, data, () => (even++ % 2) * 0.9)
    expect({ wasCut, kept, lost }).toEqual({ wasCut: true, kept: 16, lost: 16 })
    const found = await readFile(path)
    expect(found.subarray(0, 32 * 1024)).toEqual(Buffer.alloc(64 * 1024, 'old').subarray(0, 32 * 1024))
    expect(found.includes('newnewnew')).toBe(true)
  })

  it.skipIf(noGroups !== null)(`can be throttled for one process${skipNote(noGroups)}`, async () => {
    const { pid } = child('sleep', '60')
    const undo = await slowDisk({ pid: pid!, path: disk.mountPoint, writesPerSecond: 20 })
    scope.defer('slow disk', () => undo().catch(() => {}))
    const group = /:blkio:(.*holdfast.*)/.exec(await readFile(`/proc/${pid}/cgroup`, 'utf8'))?.[1]
    const bounds = `/sys/fs/cgroup/blkio${group}/blkio.throttle.write_iops_device`
    expect(await readFile(bounds, 'utf8')).toMatch(/^7:\d+ 20\n$/)
    await undo()
    expect(await readFile(`/proc/${pid}/cgroup`, 'utf8')).not.toContain('holdfast')
  })
})

it.skipIf(noGroups !== null)(`a process's CPU is limited until the fault is healed${skipNote(noGroups)}`, async () => {
  const { pid } = child('sleep', '60')
  const undo = await slowNode({ pid: pid!, percent: 10 })
  scope.defer('slow node', () => undo().catch(() => {}))
  const group = /:cpu:(.*holdfast.*)/.exec(await readFile(`/proc/${pid}/cgroup`, 'utf8'))?.[1]
  expect(await readFile(`/sys/fs/cgroup/cpu${group}/cpu.cfs_quota_us`, 'utf8')).toBe('10000\n')
  await undo()
  expect(await readFile(`/proc/${pid}/cgroup`, 'utf8')).not.toContain('holdfast')
})

it('finds blocks that contain only zeros, and nothing after them', () => {
  const bytes = Buffer.concat([Buffer.alloc(8_192), Buffer.alloc(4_096, 1), Buffer.alloc(8_192), Buffer.alloc(100)])
  expect(zeroExtents(bytes)).toEqual([
    { offset: 0, length: 8_192 },
    { offset: 12_288, length: 8_192 },
  ])
  expect(zeroExtents(Buffer.alloc(4_096, 1))).toEqual([])
})

describe.skipIf(noLossyDisks !== null)(`a disk that loses writes${skipNote(noLossyDisks)}`, () => {
  it('reports the error once, seems to work afterwards, and still has the earlier data', async () => {
    const disk = await LossyDisk.create({ directory, name: 'lossy', mebibytes: 64 })
    scope.defer(disk.mountPoint, () => disk.remove())
    const folder = join(disk.mountPoint, 'wal')
    await mkdir(folder)
    const [path, elsewhere] = [join(folder, 'segment'), join(disk.mountPoint, 'elsewhere')]
    for (const each of [path, elsewhere]) {
      const file = await open(each, 'w')
      await file.writeFile(Buffer.concat([Buffer.alloc(8_192, 'kept'), Buffer.alloc(1024 * 1024)]))
      await file.sync()
      await file.close()
    }
    // Some of these files are located directly after the segment.
    const small = Array.from({ length: 50 }, (_, index) => join(disk.mountPoint, `small-${index}`))
    for (const each of small) await writeFile(each, 'kept', { flush: true })
    const undo = await disk.loseWrites(folder)
    const file = await open(path, 'r+')
    scope.defer(path, () => file.close())
    await file.write(Buffer.alloc(8_192, 'lost'), 0, 8_192, 65_536)
    await expect(file.datasync()).rejects.toThrow(/EIO|ENOSPC/)
    await file.datasync()
    expect((await readFile(path)).toString('latin1', 65_536, 65_540)).toBe('lost')
    const other = await open(elsewhere, 'r+')
    await other.write(Buffer.alloc(8_192, 'new!'), 0, 8_192, 65_536)
    await other.datasync()
    await other.close()
    await undo()
    await file.write(Buffer.alloc(8_192, 'late'), 0, 8_192, 131_072)
    await file.datasync()
    await dropFromCache(path)
    const onDisk = await readFile(path)
    const index = (place: number) => onDisk.toString('latin1', place, place + 4)
    expect([index(0), index(65_536), index(131_072)]).toEqual(['kept', '\0\0\0\0', 'late'])
    for (const each of [...small, elsewhere]) {
      await dropFromCache(each)
      expect((await readFile(each)).toString('latin1', 0, 4)).toBe('kept')
    }
  })

  it('loses no metadata of files that are created meanwhile', async () => {
    const disk = await LossyDisk.create({ directory, name: 'lossy', mebibytes: 64 })
    scope.defer(disk.mountPoint, () => disk.remove())
    const folder = join(disk.mountPoint, 'wal')
    await mkdir(folder)
    const undo = await disk.loseWrites(folder)
    // Their inodes fill several blocks that have never been written.
    const files = Array.from({ length: 200 }, (_, index) => join(disk.mountPoint, `new-${index}`))
    for (const each of files) await writeFile(each, 'kept', { flush: true })
    await undo()
    await disk.dropCache()
    for (const each of files) expect(await readFile(each, 'utf8')).toBe('kept')
  })
})
