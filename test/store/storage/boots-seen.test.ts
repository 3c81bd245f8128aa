import { describe, expect, it } from 'vitest'
import type { IncarnationId, NodeId } from '../../../src/common/base/ids.js'
import { type Logger, silentLogger } from '../../../src/common/base/ports.js'
import { PeerIncarnations, type PeerClaim } from '../../../src/store/storage/peer-incarnations.js'
import type { Files } from '../../../src/store/storage/files.js'
import { rejoinMark } from '../../../src/store/storage/rejoin-mark.js'
import { FakeClock } from '../../client/fake-clock.js'
import { eventually } from '../../support/eventually.js'
import { memoryFiles } from './log-support.js'

/**
 * The history of a node with these boots, each recorded in the log batch with its own number; the last one is the
 * current boot.
 */
function claim(
  boots: readonly number[],
  rejoins: readonly number[] = [],
  node = 2,
  batches = boots.map((boot) => boot * 10),
): PeerClaim {
  const history = { boots: boots as IncarnationId[], batches, rejoins: rejoins as IncarnationId[] }
  return { node: node as NodeId, boot: history.boots.at(-1)!, history }
}

const opened = (files: Files, logger: Logger = silentLogger, clock = new FakeClock()) =>
  PeerIncarnations.open(files, { clock, logger, writeIntervalMs: 1_000 })
const NODE = 2 as NodeId
const BOOT = 8 as IncarnationId
/** The log of an old copy of the directory ends before what the node has reported. */
const rolledBack = { code: 'PERMISSION_DENIED', message: expect.stringContaining('with a WAL that reached batch') }
const rejected = { code: 'PERMISSION_DENIED', message: expect.stringContaining('node 2 was seen here in a start that') }

describe('the known boots of other nodes', () => {
  it('a node whose history continues from its last known boot is accepted, even after starts unknown here', async () => {
    const seen = await opened(memoryFiles())
    await seen.admit(claim([1]))
    await seen.admit(claim([1]))
    await seen.admit(claim([1, 2, 3]))
  })

  it("a node whose history lacks its last known boot is refused: its directory is an old copy, or another node's", async () => {
    const seen = await opened(memoryFiles())
    await seen.admit(claim([1, 2, 3]))
    await expect(seen.admit(claim([1, 2]))).rejects.toMatchObject(rejected)
    await expect(seen.admit(claim([1, 2, 9]))).rejects.toMatchObject(rejected)
    await expect(seen.admit(claim([7]))).rejects.toMatchObject(rejected)
    await seen.admit(claim([7], [], 3))
    await seen.admit(claim([1, 2, 3, 4]))
  })

  it('a refusal changes nothing: the same node is refused again after its next start', async () => {
    const files = memoryFiles()
    const seen = await opened(files)
    await seen.admit(claim([1, 2]))
    await expect(seen.admit(claim([1, 9]))).rejects.toMatchObject(rejected)
    await expect(seen.admit(claim([1, 9, 10]))).rejects.toMatchObject(rejected)
  })

  it('a node that has rejoined is accepted once per mark: an older copy with a known mark is refused', async () => {
    const seen = await opened(memoryFiles())
    await seen.admit(claim([1, 2, 3]))
    await seen.admit(claim([1, 4], [100]))
    await seen.admit(claim([1, 4, 5], [100]))
    await expect(seen.admit(claim([1, 6], [100]))).rejects.toMatchObject(rejected)
    await seen.admit(claim([1, 7], [100, 200]))
    await expect(seen.admit(claim([1, 8], [200]))).rejects.toMatchObject(rejected)
    await expect(seen.admit(claim([1, 8], [100]))).rejects.toMatchObject(rejected)
  })

  it('a boot whose log ends before what an earlier one reported is refused, although the history is complete', async () => {
    const seen = await opened(memoryFiles())
    await seen.admit(claim([7, 8], [], 2, [1, 50]))
    seen.onFrame({ node: NODE, boot: BOOT, batch: 70 })
    seen.onFrame({ node: NODE, boot: BOOT, batch: 60 })
    // After it rejoined, its log starts again; older reports may have arrived first.
    await seen.admit(claim([7, 8], [], 2, [1, 50]))
    for (const batch of [51, 69, 70]) {
      await expect(seen.admit(claim([7, 8, 9], [], 2, [1, 50, batch]))).rejects.toMatchObject(rolledBack)
    }
    await seen.admit(claim([7, 8, 9], [], 2, [1, 50, 71]))
    await expect(seen.admit(claim([7, 8, 9, 10], [], 2, [1, 50, 71, 71]))).rejects.toMatchObject(rolledBack)
    await seen.admit(claim([7, 8, 9, 10], [], 2, [1, 50, 71, 72]))
  })

  it('an old copy is refused however often it is started, although each start writes a batch', async () => {
    const seen = await opened(memoryFiles())
    await seen.admit(claim([8], [], 2, [50]))
    seen.onFrame({ node: NODE, boot: BOOT, batch: 60 })
    for (let starts = 1; starts <= 20; starts++) {
      const later = Array.from({ length: starts }, (_, i) => i + 1)
      const batches = [50, ...later.map((each) => 50 + each)]
      await expect(seen.admit(claim([8, ...later.map((each) => 100 + each)], [], 2, batches))).rejects.toMatchObject(
        rolledBack,
      )
    }
  })

  it('reports of other boots and of unknown nodes are ignored', async () => {
    const seen = await opened(memoryFiles())
    seen.onFrame({ node: NODE, boot: BOOT, batch: 70 })
    await seen.admit(claim([7, 8], [], 2, [1, 50]))
    seen.onFrame({ node: NODE, boot: 7 as IncarnationId, batch: 70 })
    await seen.admit(claim([7, 8, 9], [], 2, [1, 50, 51]))
  })

  it('a new log counts from one again: a new mark distinguishes it from an old copy', async () => {
    const seen = await opened(memoryFiles())
    await seen.admit(claim([7, 8], [], 2, [1, 50]))
    seen.onFrame({ node: NODE, boot: BOOT, batch: 70 })
    await expect(seen.admit(claim([7, 8, 9], [], 2, [1, 50, 1]))).rejects.toMatchObject(rolledBack)
    await seen.admit(claim([7, 8, 9], [9], 2, [1, 50, 1]))
    await expect(seen.admit(claim([7, 8, 9, 10], [9], 2, [1, 50, 1, 1]))).rejects.toMatchObject(rolledBack)
    await seen.admit(claim([7, 8, 9, 10], [9], 2, [1, 50, 1, 2]))
  })

  it('the reported log positions are written after some time, all together, and at the end', async () => {
    const files = memoryFiles()
    const clock = new FakeClock()
    const seen = await opened(files, silentLogger, clock)
    await seen.admit(claim([7, 8], [], 2, [1, 50]))
    const writtenBatch = async () =>
      JSON.parse(Buffer.from((await files.read('peers.json'))!).toString()).peers[0].batch
    seen.onFrame({ node: NODE, boot: BOOT, batch: 60 })
    clock.advance(999)
    seen.onFrame({ node: NODE, boot: BOOT, batch: 70 })
    expect(await writtenBatch()).toBe(50)
    clock.advance(1)
    await eventually(async () => (await writtenBatch()) === 70)
    seen.onFrame({ node: NODE, boot: BOOT, batch: 80 })
    await seen.close()
    files.crash()
    await expect((await opened(files)).admit(claim([7, 8, 9], [], 2, [1, 50, 80]))).rejects.toMatchObject(rolledBack)
  })

  it('a boot is recorded durably before it is accepted', async () => {
    const files = memoryFiles()
    await (await opened(files)).admit(claim([1, 2], [5]))
    files.crash()
    const again = await opened(files)
    await expect(again.admit(claim([1], [5]))).rejects.toMatchObject(rejected)
    await again.admit(claim([1, 2, 3], [5]))
  })

  it("a boot that can't be written is refused, and can be tried again", async () => {
    const files = memoryFiles()
    let isFull = true
    const failing: Files = Object.assign(Object.create(files) as Files, {
      replace: async (path: string, bytes: Uint8Array) => {
        if (isFull) throw new Error('no space')
        await files.replace(path, bytes)
      },
      read: (path: string) => files.read(path),
    })
    const seen = await opened(failing)
    await expect(seen.admit(claim([1]))).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    await expect(seen.admit(claim([1]))).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    isFull = false
    await seen.admit(claim([1]))
    await expect((await opened(files)).admit(claim([9]))).rejects.toMatchObject(rejected)
  })

  it('simultaneous boots are all written, and the newest state last', async () => {
    const files = memoryFiles()
    const seen = await opened(files)
    await Promise.all([2, 3, 4].map((node) => seen.admit(claim([node * 10], [], node))))
    files.crash()
    const again = await opened(files)
    for (const node of [2, 3, 4])
      await expect(again.admit(claim([1], [], node))).rejects.toThrow(`node ${node} was seen`)
  })

  it('a damaged file is reported and replaced', async () => {
    const files = memoryFiles()
    await (await opened(files)).admit(claim([1, 2]))
    const bytes = (await files.read('peers.json'))!.slice()
    bytes[bytes.indexOf('2'.charCodeAt(0))]! ^= 1
    files.put('peers.json', bytes)
    const lines: string[] = []
    const again = await opened(files, { log: (level, message) => lines.push(`${level}: ${message}`) })
    expect(lines).toEqual([expect.stringContaining('warn: peers.json is corrupt and was reset')])
    await again.admit(claim([9]))
  })

  describe('of two processes on copies of one directory', () => {
    const second = (rival: number | null, rejoins: readonly number[] = []): PeerClaim => ({
      ...claim([1, 2, 9], rejoins),
      rival: rival as IncarnationId | null,
    })
    const speaks = (seen: PeerIncarnations) => seen.onFrame({ node: NODE, boot: 2 as IncarnationId, batch: 20 })

    it.each([
      ['has its start in its history', [2], []],
      ['rejoined', [], [100]],
    ])('the connected one stays as long as it sends anything, even if the other one %s', async (_, boots, rejoins) => {
      const clock = new FakeClock()
      const seen = await opened(memoryFiles(), silentLogger, clock)
      await seen.admit(claim([1, 2]))
      speaks(seen)
      const other = { ...claim([1, ...boots, 9], rejoins), rival: 2 as IncarnationId }
      await expect(seen.admit(other)).rejects.toMatchObject({ code: 'UNAVAILABLE' })
      for (let ms = 0; ms < 10_500; ms += 250) {
        clock.advance(250)
        speaks(seen)
      }
      await expect(seen.admit(other)).rejects.toMatchObject({
        code: 'PERMISSION_DENIED',
        message: expect.stringContaining('node 2 already runs in another process'),
      })
      // The first process was not replaced.
      await seen.admit(claim([1, 2]))
    })

    it('the connected one is given up when it is silent, as after a crash of its machine', async () => {
      const clock = new FakeClock()
      const seen = await opened(memoryFiles(), silentLogger, clock)
      await seen.admit(claim([1, 2]))
      speaks(seen)
      for (let ms = 0; ms < 1_750; ms += 250) {
        await expect(seen.admit(second(2))).rejects.toMatchObject({ code: 'UNAVAILABLE' })
        clock.advance(250)
      }
      clock.advance(250)
      await seen.admit(second(2))
    })

    it('frames of a stopped process that are read slowly, for seconds, do not keep its next start out', async () => {
      const clock = new FakeClock()
      const seen = await opened(memoryFiles(), silentLogger, clock)
      await seen.admit(claim([1, 2]))
      for (let ms = 0; ms < 5_000; ms += 100) {
        speaks(seen)
        await expect(seen.admit(second(2))).rejects.toMatchObject({ code: 'UNAVAILABLE' })
        clock.advance(100)
      }
      clock.advance(2_000)
      await seen.admit(second(2))
    })

    it('one whose connection has ended is replaced immediately', async () => {
      const seen = await opened(memoryFiles())
      await seen.admit(claim([1, 2]))
      speaks(seen)
      await seen.admit(second(null))
    })
  })
})

it.each([
  ['a later mark', rejoinMark(5_001, 0)],
  ['a new mark without a time', 8],
])('a lost node is refused with an earlier or a recorded mark, and accepted with %s', async (_, mark) => {
  const files = memoryFiles()
  const before = await opened(files)
  const ahead = rejoinMark(9_000, 1)
  const record = { atMs: 5_000, lost: [{ node: NODE, rejoins: [ahead] }], losses: [] }
  await new Promise<void>((resolve) => before.keep(record, resolve))
  const seen = await opened(files)
  const old = [ahead, rejoinMark(4_999, 2 ** 48 - 1)]
  await expect(seen.admit(claim([1], old))).rejects.toThrow('was declared lost')
  await seen.admit(claim([1, 2], [...old, mark]))
  expect(seen.isFenced(NODE)).toBe(false)
})
