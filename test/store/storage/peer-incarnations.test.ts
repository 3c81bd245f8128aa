import { describe, expect, it } from 'vitest'
import type { IncarnationId, NodeId } from '../../../src/common/base/ids.js'
import { type Logger, silentLogger } from '../../../src/common/base/ports.js'
import type { Files } from '../../../src/store/storage/files.js'
import { type PeerClaim, PeerIncarnations } from '../../../src/store/storage/peer-incarnations.js'
import { rejoinMark } from '../../../src/store/storage/rejoin-mark.js'
import { FakeClock } from '../../client/fake-clock.js'
import { memoryFiles } from './wal/support.js'

/**
 * The handshake of a node with these incarnations, the last of which is current. By default, incarnation n was recorded
 * in WAL batch 10 n.
 */
function claim(
  incarnations: readonly number[],
  rejoins: readonly number[] = [],
  node = 2,
  batches = incarnations.map((incarnation) => incarnation * 10),
): PeerClaim {
  const history = { incarnations: incarnations as IncarnationId[], batches, rejoins: rejoins as IncarnationId[] }
  return { node: node as NodeId, incarnation: history.incarnations.at(-1)!, history }
}

const openPeers = (files: Files, logger: Logger = silentLogger, clock = new FakeClock()) =>
  PeerIncarnations.open(files, { clock, logger, writeIntervalMs: 1_000 })
const NODE = 2 as NodeId
const INCARNATION = 8 as IncarnationId
/** The error for a stale copy whose WAL ends before the position that the node had reported. */
const rolledBack = { code: 'PERMISSION_DENIED', message: expect.stringContaining('with a WAL that reached batch') }
const rejected = {
  code: 'PERMISSION_DENIED',
  message: expect.stringContaining('node 2 was seen here in an incarnation that'),
}

describe('PeerIncarnations', () => {
  it('accepts a history that contains the last known incarnation, even after unseen restarts', async () => {
    const peers = await openPeers(memoryFiles())
    await peers.admit(claim([1]))
    await peers.admit(claim([1]))
    await peers.admit(claim([1, 2, 3]))
  })

  it('rejects a history that lacks the last known incarnation', async () => {
    const peers = await openPeers(memoryFiles())
    await peers.admit(claim([1, 2, 3]))
    await expect(peers.admit(claim([1, 2]))).rejects.toMatchObject(rejected)
    await expect(peers.admit(claim([1, 2, 9]))).rejects.toMatchObject(rejected)
    await expect(peers.admit(claim([7]))).rejects.toMatchObject(rejected)
    await peers.admit(claim([7], [], 3))
    await peers.admit(claim([1, 2, 3, 4]))
  })

  it('keeps rejecting a rolled-back node after it restarts', async () => {
    const files = memoryFiles()
    const peers = await openPeers(files)
    await peers.admit(claim([1, 2]))
    await expect(peers.admit(claim([1, 9]))).rejects.toMatchObject(rejected)
    await expect(peers.admit(claim([1, 9, 10]))).rejects.toMatchObject(rejected)
  })

  it('accepts a diverging history only once per rejoin mark', async () => {
    const peers = await openPeers(memoryFiles())
    await peers.admit(claim([1, 2, 3]))
    await peers.admit(claim([1, 4], [100]))
    await peers.admit(claim([1, 4, 5], [100]))
    await expect(peers.admit(claim([1, 6], [100]))).rejects.toMatchObject(rejected)
    await peers.admit(claim([1, 7], [100, 200]))
    await expect(peers.admit(claim([1, 8], [200]))).rejects.toMatchObject(rejected)
    await expect(peers.admit(claim([1, 8], [100]))).rejects.toMatchObject(rejected)
  })

  it('rejects a complete history whose WAL ended before the last reported position', async () => {
    const peers = await openPeers(memoryFiles())
    await peers.admit(claim([7, 8], [], 2, [1, 50]))
    peers.onFrame({ node: NODE, incarnation: INCARNATION, batch: 70 })
    peers.onFrame({ node: NODE, incarnation: INCARNATION, batch: 60 })
    // Reconnecting with the same incarnation must not reset the reported position.
    await peers.admit(claim([7, 8], [], 2, [1, 50]))
    for (const batch of [51, 69, 70]) {
      await expect(peers.admit(claim([7, 8, 9], [], 2, [1, 50, batch]))).rejects.toMatchObject(rolledBack)
    }
    await peers.admit(claim([7, 8, 9], [], 2, [1, 50, 71]))
    await expect(peers.admit(claim([7, 8, 9, 10], [], 2, [1, 50, 71, 71]))).rejects.toMatchObject(rolledBack)
    await peers.admit(claim([7, 8, 9, 10], [], 2, [1, 50, 71, 72]))
  })

  it('rejects a stale copy however often it restarts, although each start adds a batch', async () => {
    const peers = await openPeers(memoryFiles())
    await peers.admit(claim([8], [], 2, [50]))
    peers.onFrame({ node: NODE, incarnation: INCARNATION, batch: 60 })
    for (let starts = 1; starts <= 20; starts++) {
      const later = Array.from({ length: starts }, (_, i) => i + 1)
      const batches = [50, ...later.map((each) => 50 + each)]
      await expect(peers.admit(claim([8, ...later.map((each) => 100 + each)], [], 2, batches))).rejects.toMatchObject(
        rolledBack,
      )
    }
  })

  it('ignores positions reported by other incarnations and by unknown nodes', async () => {
    const peers = await openPeers(memoryFiles())
    peers.onFrame({ node: NODE, incarnation: INCARNATION, batch: 70 })
    await peers.admit(claim([7, 8], [], 2, [1, 50]))
    peers.onFrame({ node: NODE, incarnation: 7 as IncarnationId, batch: 70 })
    await peers.admit(claim([7, 8, 9], [], 2, [1, 50, 51]))
  })

  it('accepts a WAL that restarts at batch 1 only with a new rejoin mark', async () => {
    const peers = await openPeers(memoryFiles())
    await peers.admit(claim([7, 8], [], 2, [1, 50]))
    peers.onFrame({ node: NODE, incarnation: INCARNATION, batch: 70 })
    await expect(peers.admit(claim([7, 8, 9], [], 2, [1, 50, 1]))).rejects.toMatchObject(rolledBack)
    await peers.admit(claim([7, 8, 9], [9], 2, [1, 50, 1]))
    await expect(peers.admit(claim([7, 8, 9, 10], [9], 2, [1, 50, 1, 1]))).rejects.toMatchObject(rolledBack)
    await peers.admit(claim([7, 8, 9, 10], [9], 2, [1, 50, 1, 2]))
  })

  it('persists WAL positions periodically and on close', async () => {
    const files = memoryFiles()
    const clock = new FakeClock()
    const peers = await openPeers(files, silentLogger, clock)
    await peers.admit(claim([7, 8], [], 2, [1, 50]))
    const writtenBatch = async () =>
      JSON.parse(Buffer.from((await files.read('peers.json'))!).toString()).peers[0].batch
    peers.onFrame({ node: NODE, incarnation: INCARNATION, batch: 60 })
    clock.advance(999)
    peers.onFrame({ node: NODE, incarnation: INCARNATION, batch: 70 })
    expect(await writtenBatch()).toBe(50)
    clock.advance(1)
    await expect.poll(() => writtenBatch()).toBe(70)
    peers.onFrame({ node: NODE, incarnation: INCARNATION, batch: 80 })
    await peers.close()
    files.crash()
    await expect((await openPeers(files)).admit(claim([7, 8, 9], [], 2, [1, 50, 80]))).rejects.toMatchObject(rolledBack)
  })

  it('records an incarnation durably before accepting it', async () => {
    const files = memoryFiles()
    await (await openPeers(files)).admit(claim([1, 2], [5]))
    files.crash()
    const again = await openPeers(files)
    await expect(again.admit(claim([1], [5]))).rejects.toMatchObject(rejected)
    await again.admit(claim([1, 2, 3], [5]))
  })

  it('rejects a peer while peers.json cannot be written, and accepts a later retry', async () => {
    const files = memoryFiles()
    let isFull = true
    const failing: Files = Object.assign(Object.create(files) as Files, {
      replace: async (path: string, bytes: Uint8Array) => {
        if (isFull) throw new Error('no space')
        await files.replace(path, bytes)
      },
      read: (path: string) => files.read(path),
    })
    const peers = await openPeers(failing)
    await expect(peers.admit(claim([1]))).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    await expect(peers.admit(claim([1]))).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    isFull = false
    await peers.admit(claim([1]))
    await expect((await openPeers(files)).admit(claim([9]))).rejects.toMatchObject(rejected)
  })

  it('persists all of several concurrent admissions', async () => {
    const files = memoryFiles()
    const peers = await openPeers(files)
    await Promise.all([2, 3, 4].map((node) => peers.admit(claim([node * 10], [], node))))
    files.crash()
    const again = await openPeers(files)
    for (const node of [2, 3, 4])
      await expect(again.admit(claim([1], [], node))).rejects.toThrow(`node ${node} was seen`)
  })

  it('warns about a corrupt file and resets it', async () => {
    const files = memoryFiles()
    await (await openPeers(files)).admit(claim([1, 2]))
    const bytes = (await files.read('peers.json'))!.slice()
    bytes[bytes.indexOf('2'.charCodeAt(0))]! ^= 1
    files.put('peers.json', bytes)
    const lines: string[] = []
    const again = await openPeers(files, { log: (level, message) => lines.push(`${level}: ${message}`) })
    expect(lines).toEqual([expect.stringContaining('warn: peers.json is corrupt and was reset')])
    await again.admit(claim([9]))
  })

  describe('with two processes on copies of one directory', () => {
    const second = (duplicate: number | null, rejoins: readonly number[] = []): PeerClaim => ({
      ...claim([1, 2, 9], rejoins),
      duplicate: duplicate as IncarnationId | null,
    })
    const sendFrame = (peers: PeerIncarnations) =>
      peers.onFrame({ node: NODE, incarnation: 2 as IncarnationId, batch: 20 })

    it.each([
      ['has its incarnation in its history', [2], []],
      ['rejoined', [], [100]],
    ])(
      'keeps the connected process while it sends frames, even if the other one %s',
      async (_, incarnations, rejoins) => {
        const clock = new FakeClock()
        const peers = await openPeers(memoryFiles(), silentLogger, clock)
        await peers.admit(claim([1, 2]))
        sendFrame(peers)
        const other = { ...claim([1, ...incarnations, 9], rejoins), duplicate: 2 as IncarnationId }
        await expect(peers.admit(other)).rejects.toMatchObject({ code: 'UNAVAILABLE' })
        for (let ms = 0; ms < 10_500; ms += 250) {
          clock.advance(250)
          sendFrame(peers)
        }
        await expect(peers.admit(other)).rejects.toMatchObject({
          code: 'PERMISSION_DENIED',
          message: expect.stringContaining('node 2 already runs in another process'),
        })
        // The first process was not replaced.
        await peers.admit(claim([1, 2]))
      },
    )

    it('replaces the connected process once it falls silent', async () => {
      const clock = new FakeClock()
      const peers = await openPeers(memoryFiles(), silentLogger, clock)
      await peers.admit(claim([1, 2]))
      sendFrame(peers)
      for (let ms = 0; ms < 1_750; ms += 250) {
        await expect(peers.admit(second(2))).rejects.toMatchObject({ code: 'UNAVAILABLE' })
        clock.advance(250)
      }
      clock.advance(250)
      await peers.admit(second(2))
    })

    it('does not permanently reject a restart because of delayed frames from the stopped process', async () => {
      const clock = new FakeClock()
      const peers = await openPeers(memoryFiles(), silentLogger, clock)
      await peers.admit(claim([1, 2]))
      for (let ms = 0; ms < 5_000; ms += 100) {
        sendFrame(peers)
        await expect(peers.admit(second(2))).rejects.toMatchObject({ code: 'UNAVAILABLE' })
        clock.advance(100)
      }
      clock.advance(2_000)
      await peers.admit(second(2))
    })

    it('replaces a disconnected process immediately', async () => {
      const peers = await openPeers(memoryFiles())
      await peers.admit(claim([1, 2]))
      sendFrame(peers)
      await peers.admit(second(null))
    })
  })
})

it('a node declared lost is rejected until it has a new rejoin mark from after the recovery', async () => {
  const files = memoryFiles()
  const before = await openPeers(files)
  const ahead = rejoinMark(9_000, 1)
  const record = { atMs: 5_000, lost: [{ node: NODE, rejoins: [ahead] }], losses: [] }
  await new Promise<void>((resolve) => before.saveRecovery(record, resolve))
  const peers = await openPeers(files)
  const old = [ahead, rejoinMark(4_999, 2 ** 48 - 1)]
  await expect(peers.admit(claim([1], old))).rejects.toThrow('was declared lost')
  await peers.admit(claim([1, 2], [...old, rejoinMark(5_001, 0)]))
  expect(peers.isFenced(NODE)).toBe(false)
})
