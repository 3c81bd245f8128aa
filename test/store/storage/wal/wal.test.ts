import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { LogIndex } from '../../../../src/common/base/ids.js'
import { silentLogger } from '../../../../src/common/base/ports.js'
import type { Files } from '../../../../src/store/storage/files.js'
import { openNodeFiles } from '../../../../src/store/storage/files-node.js'
import type { Wal } from '../../../../src/store/storage/types.js'
import { openWal } from '../../../../src/store/storage/wal/wal.js'
import { MemoryFiles } from '../../../../src/testing/simulator/world/files.js'
import {
  append,
  checkpoint,
  checkpointItem,
  contentsOf,
  emptyContents,
  entriesItem,
  entry,
  hardState,
  hardStateItem,
  memoryFiles,
  nodeItem,
  openTestWal,
  rangeId,
  readAll,
  seeded,
  text,
  throwing,
  withSegments,
} from './support.js'

interface Backend {
  readonly name: string
  open(): Promise<{ files: Files; dispose(): Promise<void> }>
}

const backends: Backend[] = [
  {
    name: 'a real directory',
    async open() {
      const directory = await mkdtemp(join(tmpdir(), 'holdfast-log-'))
      const files = await openNodeFiles(directory)
      return {
        files,
        async dispose() {
          await files.close()
          await rm(directory, { recursive: true })
        },
      }
    },
  },
  { name: 'memory', open: async () => ({ files: memoryFiles(), dispose: async () => {} }) },
]

const SEGMENT_BYTES = 32 * 1024

describe.each(backends)('the WAL in $name', ({ open }) => {
  let files: Files
  let dispose: () => Promise<void>

  beforeEach(async () => {
    ;({ files, dispose } = await open())
  })

  afterEach(() => dispose())

  it('is empty at first', async () => {
    const wal = await openTestWal(files)
    expect(contentsOf(wal)).toEqual(emptyContents)
    expect(wal.appendedBytes).toBe(0)
    await wal.close()
  })

  it('recovers all appended items after a restart, with several ranges in one batch', async () => {
    const wal = await openTestWal(files)
    await append(wal, [
      hardStateItem(1, hardState(3, 2, 0)),
      entriesItem(1, [entry(1, 2), entry(2, 3, '')]),
      entriesItem(2 ** 40, [entry(1, 2 ** 45)]),
      nodeItem({ nextStorage: 17 }),
    ])
    await append(wal, [hardStateItem(1, hardState(3, null, 2)), hardStateItem(5, hardState(1, 1, 0))])
    await append(wal, [checkpointItem(1, { index: 1, term: 2 })])
    await wal.close()
    const again = await openTestWal(files)
    expect(contentsOf(again)).toMatchObject({
      node: { nextStorage: 17 },
      ranges: [
        {
          range: 1,
          hardState: hardState(3, null, 2),
          checkpoint: checkpoint(1, { index: 1, term: 2 }),
          lastIndex: 2,
          lastTerm: 3,
          lastTimestamp: entry(2, 3).timestamp,
          entries: [{ index: 2, term: 3, kind: 'commands', payload: '' }],
        },
        { range: 5, hardState: hardState(1, 1, 0), checkpoint: null, lastIndex: 0, lastTerm: 0, entries: [] },
        { range: 2 ** 40, hardState: hardState(0, null, 0), checkpoint: null, lastIndex: 1, lastTerm: 2 ** 45 },
      ],
    })
    await again.close()
  })

  it('replaces a Raft log from the first appended index onward, in memory and after a restart', async () => {
    const wal = await openTestWal(files)
    await append(wal, [entriesItem(1, [entry(1, 1), entry(2, 1), entry(3, 1), entry(4, 1)])])
    await append(wal, [entriesItem(1, [entry(2, 2)])])
    expect(wal.reader(rangeId(1)).term(2 as LogIndex)).toBe(2)
    expect(() => wal.reader(rangeId(1)).term(3 as LogIndex)).toThrow('does not know the term')
    await append(wal, [entriesItem(1, [entry(3, 3)])])
    const expected = ['entry 1 of 1', 'entry 2 of 2', 'entry 3 of 3']
    expect(readAll(wal, 1, 1, 3).map(({ payload }) => text(payload))).toEqual(expected)
    await wal.close()
    const again = await openTestWal(files)
    expect(again.recovered.get(rangeId(1))).toMatchObject({ lastIndex: 3, lastTerm: 3 })
    expect(readAll(again, 1, 1, 3).map(({ payload }) => text(payload))).toEqual(expected)
    await again.close()
  })

  it('reads at least one entry, and then up to the requested number of bytes', async () => {
    const wal = await openTestWal(files)
    await append(wal, [entriesItem(1, [entry(1, 1, 'x'.repeat(100)), entry(2, 1, 'x'.repeat(100)), entry(3, 1)])])
    const reader = wal.reader(rangeId(1))
    const read = (bytesMax: number) => reader.entries({ from: 1 as LogIndex, to: 3 as LogIndex, bytesMax }).length
    expect([read(0), read(199), read(200), read(1000)]).toEqual([1, 1, 2, 3])
    await wal.close()
  })

  it('returns each payload in its own buffer', async () => {
    const wal = await openTestWal(files)
    await append(wal, [entriesItem(1, [entry(1, 1, 'small'), entry(2, 1, 'x'.repeat(9000))])])
    expect(readAll(wal, 1, 1, 1)[0]!.payload.buffer.byteLength).toBeLessThan(100)
    await wal.close()
  })

  it('knows the term at the truncation point, but not before it', async () => {
    const wal = await openTestWal(files)
    await append(wal, [entriesItem(1, [entry(1, 1), entry(2, 1), entry(3, 2)])])
    await append(wal, [checkpointItem(1, { index: 2, term: 1 })])
    const reader = wal.reader(rangeId(1))
    expect([reader.term(2 as LogIndex), reader.term(3 as LogIndex)]).toEqual([1, 2])
    expect(() => reader.term(1 as LogIndex)).toThrow('does not know the term')
    expect(() => readAll(wal, 1, 2, 3)).toThrow('does not hold this entry')
    await wal.close()
  })

  it('rolls over to new segments and keeps every entry readable', async () => {
    const wal = await openTestWal(files, SEGMENT_BYTES)
    for (let index = 1; index <= 40; index += 1) await append(wal, [entriesItem(1, [entry(index, 1)])])
    expect(readAll(wal, 1, 1, 40)).toHaveLength(40)
    await wal.close()
    expect((await files.list('wal')).at(-1)).toBe('0000000011.seg')
    const again = await openTestWal(files, SEGMENT_BYTES)
    expect(readAll(again, 1, 1, 40).map(({ payload }) => text(payload))[39]).toBe('entry 40 of 1')
    await again.close()
  })

  it('deletes segments, oldest first, when their entries are truncated or replaced, and copies the remaining data', async () => {
    const wal = await openTestWal(files, SEGMENT_BYTES)
    await append(wal, [hardStateItem(9, hardState(4, 2, 0)), nodeItem({ nextStorage: 5 })])
    await append(wal, [entriesItem(2, [entry(1, 1), entry(2, 1)]), checkpointItem(7, { index: 3, term: 2 })])
    for (let index = 1; index <= 10; index += 1) await append(wal, [entriesItem(1, [entry(index, 1)])])
    expect(await files.list('wal')).toContain('0000000001.seg')
    await append(wal, [checkpointItem(1, { index: 9, term: 1 }), entriesItem(2, [entry(1, 2)])])
    await append(wal, [entriesItem(2, [entry(2, 2)])])
    const expected = { nextStorage: 5, ranges: [1, 2, 7, 9] }
    await wal.close()
    const names = await files.list('wal')
    expect(names).not.toContain('0000000001.seg')
    const again = await openTestWal(files, SEGMENT_BYTES)
    const found = contentsOf(again)
    expect({ nextStorage: found.node.nextStorage, ranges: found.ranges.map(({ range }) => range) }).toEqual(expected)
    expect(found.ranges[3]).toMatchObject({ hardState: hardState(4, 2, 0) })
    expect(found.ranges[2]).toMatchObject({
      checkpoint: checkpoint(7, { index: 3, term: 2 }),
      lastIndex: 3,
      lastTerm: 2,
    })
    expect(found.ranges[1]!.entries.map(({ payload }) => payload)).toEqual(['entry 1 of 2', 'entry 2 of 2'])
    expect(found.ranges[0]!.entries.map(({ payload }) => payload)).toEqual(['entry 10 of 1'])
    await again.close()
  })

  it('keeps a segment while it has a single needed entry, whatever later ones contain', async () => {
    const wal = await openTestWal(files, SEGMENT_BYTES)
    await append(wal, [entriesItem(2, [entry(1, 1)])])
    for (let index = 1; index <= 8; index += 1) {
      const truncated = { index: index - 1, term: index === 1 ? 0 : 1 }
      await append(wal, [entriesItem(1, [entry(index, 1)]), checkpointItem(1, truncated)])
    }
    expect(readAll(wal, 2, 1, 1)).toHaveLength(1)
    await wal.close()
    expect(await files.list('wal')).toContain('0000000001.seg')
  })

  it('accepts a batch that is larger than a segment', async () => {
    const wal = await openTestWal(files, SEGMENT_BYTES)
    const large = 'abc'.repeat(40_000)
    await append(wal, [entriesItem(1, [entry(1, 1, large)])])
    await append(wal, [entriesItem(1, [entry(2, 1)])])
    await wal.close()
    const again = await openTestWal(files, SEGMENT_BYTES)
    const [first, second] = readAll(again, 1, 1, 2)
    expect(text(first!.payload)).toBe(large)
    expect(text(second!.payload)).toBe('entry 2 of 1')
    await again.close()
  })

  it('continues after many restarts', async () => {
    for (let index = 1; index <= 12; index += 1) {
      const wal = await openTestWal(files, SEGMENT_BYTES)
      expect(wal.recovered.get(rangeId(1))?.lastIndex ?? 0).toBe(index - 1)
      await append(wal, [entriesItem(1, [entry(index, index)])])
      await wal.close()
    }
  })
})

describe('the WAL', () => {
  it('neither acknowledges nor exposes a batch before it is synced', async () => {
    const actions: (() => void)[] = []
    let isHeld = false
    const files = new MemoryFiles({
      random: seeded(1),
      schedule: (_latencyMs, action) => void (isHeld ? actions.push(action) : setImmediate(action)),
    })
    const wal = await openTestWal(files)
    isHeld = true
    let isDone = false
    wal.append([entriesItem(1, [entry(1, 1)])], () => {
      isDone = true
    })
    expect(isDone).toBe(false)
    expect(() => readAll(wal, 1, 1, 1)).toThrow('does not hold')
    expect(() => wal.append([], () => {})).toThrow('another append is in progress')
    while (actions.length > 0) actions.shift()!()
    expect(isDone).toBe(true)
    expect(readAll(wal, 1, 1, 1)).toHaveLength(1)
  })

  it.each([
    ['EIO', 'cannot write the WAL segment wal/0000000001.seg: i/o error'],
    ['ENOSPC', 'no space is left on the device (ENOSPC)'],
  ])('calls fatal if a write or sync fails with %s', async (code, message) => {
    const files = memoryFiles()
    const reasons: string[] = []
    const died = new Promise<void>((resolve) => {
      void openTestWal(files, SEGMENT_BYTES, (reason) => {
        reasons.push(reason)
        resolve()
        return undefined as never
      }).then((wal) => {
        files.failure = Object.assign(new Error('i/o error'), { code })
        wal.append([entriesItem(1, [entry(1, 1)])], () => {})
      })
    })
    await died
    expect(reasons[0]).toContain(message)
  })

  it('does not retry a failed sync, even if the next one would succeed', async () => {
    const files = memoryFiles()
    const reasons: string[] = []
    const wal = await openTestWal(files, SEGMENT_BYTES, (reason) => reasons.push(reason) as never)
    const failures = [new Error('i/o error')]
    Object.defineProperty(files, 'syncFailure', { get: () => failures.shift() ?? null })
    await append(wal, [entriesItem(1, [entry(1, 1)])])
    expect(reasons).toEqual([expect.stringContaining('i/o error')])
  })

  it('makes a batch durable during recovery if its original sync had failed', async () => {
    const files = memoryFiles()
    let isDead: (reason: string) => void = () => {}
    const fatal = new Promise<string>((resolve) => {
      isDead = resolve
    })
    const doomed = await openTestWal(files.mount(), SEGMENT_BYTES, (reason) => isDead(reason) as never)
    files.failure = new Error('i/o error')
    doomed.append([entriesItem(1, [entry(1, 1)])], () => {})
    expect(await fatal).toContain('i/o error')
    files.failure = null
    files.kill()
    const found = contentsOf(await openTestWal(files.mount(), SEGMENT_BYTES))
    expect(found.ranges[0]).toMatchObject({ lastIndex: 1 })
    files.crash()
    expect(contentsOf(await openTestWal(files.mount(), SEGMENT_BYTES))).toEqual(found)
  })

  it('calls fatal if a reader finds an entry corrupt on disk', async () => {
    const files = memoryFiles()
    const wal = await openTestWal(files)
    await append(wal, [entriesItem(1, [entry(1, 1, 'precious')])])
    const bytes = files.contents('wal/0000000001.seg')
    bytes[Buffer.from(bytes.buffer).indexOf('precious')]! ^= 1
    expect(() => readAll(wal, 1, 1, 1)).toThrow('the WAL is corrupt: wal/0000000001.seg at offset')
  })

  it('returns entries unchanged, whatever is between them on disk', async () => {
    const wal = await openTestWal(memoryFiles(), 512 * 1024)
    const sizes = [10, 3000, 0, 70_000, 5, 5, 300_000, 1]
    const entries = sizes.map((bytes, at) => entry(at + 1, 1, 'r'.repeat(bytes)))
    await append(wal, [entriesItem(1, entries.slice(0, 3)), entriesItem(2, [entry(1, 1, 'x'.repeat(5000))])])
    await append(wal, [entriesItem(1, entries.slice(3, 6)), entriesItem(1, entries.slice(6))])
    expect(readAll(wal, 1, 1, 8)).toEqual(entries)
    expect(readAll(wal, 1, 2, 5)).toEqual(entries.slice(1, 5))
  })

  it('reports how long the disk has kept an append waiting', async () => {
    const held: (() => void)[] = []
    let nowMs = 100
    const files = new MemoryFiles({ random: seeded(1), schedule: (_latencyMs, action) => void held.push(action) })
    const clock = { monotonicMs: () => nowMs, setTimer: () => () => {} }
    const release = () => {
      while (held.length > 0) held.shift()!()
    }
    const opening = openWal({
      files,
      limits: withSegments(SEGMENT_BYTES),
      clock,
      fatal: throwing,
      logger: silentLogger,
    })
    let wal: Wal | null = null
    void opening.then((opened) => {
      wal = opened
    })
    while (wal === null) {
      release()
      await Promise.resolve()
    }
    const opened: Wal = wal
    expect(opened.oldestUnsyncedMs).toBe(0)
    opened.append([entriesItem(1, [entry(1, 1)])], () => {})
    nowMs = 1350
    expect(opened.oldestUnsyncedMs).toBe(1250)
    release()
    expect(opened.oldestUnsyncedMs).toBe(0)
  })

  it('rejects a gap in a Raft log and a decreasing truncation point', async () => {
    const wal = await openTestWal(memoryFiles())
    await append(wal, [entriesItem(1, [entry(1, 1)]), checkpointItem(2, { index: 5, term: 1 })])
    await expect(append(wal, [entriesItem(1, [entry(3, 1)])])).rejects.toThrow('a gap in the Raft log')
    const other = await openTestWal(memoryFiles())
    await append(other, [checkpointItem(2, { index: 5, term: 1 })])
    await expect(append(other, [checkpointItem(2, { index: 4, term: 1 })])).rejects.toThrow('must not decrease')
  })
})
