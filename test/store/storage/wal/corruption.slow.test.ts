import { beforeAll, describe, expect, it, vi } from 'vitest'
import type { Generation } from '../../../../src/common/base/ids.js'
import type { Entry } from '../../../../src/store/raft/types.js'
import type { WalItem } from '../../../../src/store/storage/types.js'
import { isFullVolume } from '../../../support/volume.js'
import { k } from '../../replicas/requests.js'
import {
  type Contents,
  change,
  FIRST,
  filesOf,
  flip,
  type Image,
  open,
  outcome,
  SECOND,
  SECTOR_BYTES,
  SEGMENT_BYTES,
  type WrittenWal,
  write,
  zeroSector,
} from './images.js'
import {
  append,
  checkpointItem,
  contentsOf,
  emptyContents,
  entriesItem,
  entry,
  hardState,
  hardStateItem,
  nodeItem,
  openTestWal,
  rangeId,
  readAll,
  repairItem,
  tombstoneItem,
} from './support.js'

// The full volume takes minutes on a busy machine.
vi.setConfig({ testTimeout: 600_000 })

/** The full tier tries every byte. Other tiers try every 31st, a prime stride that still hits every kind of field. */
const STEP = isFullVolume ? 1 : 31

const noop: Entry = { ...entry(1, 1, ''), kind: 'noop' }

/** Every kind of record: three batches in the first segment, one in the second. */
const batches: WalItem[][] = [
  [
    nodeItem({ nextStorage: 2 }),
    hardStateItem(1, hardState(1, 1, 0)),
    entriesItem(1, [entry(1, 1), entry(2, 1)]),
    checkpointItem(4, { index: 9, term: 1 }),
  ],
  [
    entriesItem(1, [entry(2, 2, 'y'.repeat(700)), { ...entry(3, 2), kind: 'configuration' }]),
    checkpointItem(1, { index: 1, term: 1 }),
    hardStateItem(7, hardState(3, 2, 0)),
    tombstoneItem(7, 3, { span: { start: k('a'.repeat(40)), end: null }, generation: 2 as Generation }),
  ],
  [
    entriesItem(3, [noop, entry(2, 1, 'z'.repeat(2000))]),
    nodeItem({ nextStorage: 9, incarnationCounter: 2, stateMarker: 5 }),
  ],
  [entriesItem(1, [entry(4, 2)]), repairItem(1, entry(2, 2, 'y'.repeat(700))), hardStateItem(1, hardState(2, null, 2))],
]
const THIRD_BATCH = 16_384

describe('a corrupt or torn WAL', () => {
  let written: WrittenWal
  let intact: Contents

  beforeAll(async () => {
    written = await write(batches)
    expect([...written.images[2]!.keys()]).toEqual([FIRST])
    expect([...written.images[3]!.keys()]).toEqual([FIRST, SECOND])
    intact = written.contents[3]!
    expect(intact.ranges.map(({ range }) => range)).toEqual([1, 3, 4])
    expect(intact.tombstones).toEqual([[7, 3]])
  })

  it.each([
    ['in the first segment', 2, FIRST, THIRD_BATCH, 8192],
    ['in the second segment', 3, SECOND, 0, 8192],
    ['alone', 0, FIRST, 0, 8192],
  ])('drops the whole last batch (%s) wherever its write was cut off', async (_, last, path, at, length) => {
    const before = last === 0 ? emptyContents : written.contents[last - 1]!
    const expected = { before, intact: written.contents[last]! }
    const cuts = Array.from({ length: Math.floor(length / STEP) }, (_, i) => i * STEP)
    for (const cut of [...cuts, length - SECTOR_BYTES, length - SECTOR_BYTES + 1, length - 1]) {
      const torn = change(written.images[last]!, path, (bytes) => bytes.fill(0, at + cut, at + length))
      const found = await outcome(torn, expected)
      // A power failure cannot tear a single sector, so a cut within the last one counts as corrupt padding.
      expect(found, `cut at ${cut}`).toBe(cut > length - SECTOR_BYTES ? 'same' : 'cut')
    }
  })

  it('drops the whole last batch if any of its sectors was never written', async () => {
    for (let sector = 0; sector < 16; sector += 1) {
      const torn = zeroSector(written.images[2]!, FIRST, THIRD_BATCH + sector * SECTOR_BYTES)
      const expected = { before: written.contents[1]!, intact: written.contents[2]! }
      expect(await outcome(torn, expected), `sector ${sector}`).toBe('cut')
    }
  })

  it('zeroes a dropped batch, so that the next batch is recovered correctly', async () => {
    const torn = zeroSector(written.images[2]!, FIRST, THIRD_BATCH)
    const { files, contents } = await open(torn)
    expect(contents).toEqual(written.contents[1])
    const tail = files.contents(FIRST).subarray(THIRD_BATCH)
    expect(tail.every((byte) => byte === 0)).toBe(true)
    expect(files.paths()).toEqual([FIRST])
    const wal = await openTestWal(files, SEGMENT_BYTES)
    await append(wal, [entriesItem(1, [entry(3, 5)])])
    expect(contentsOf(await openTestWal(files, SEGMENT_BYTES)).ranges[0]).toMatchObject({ lastIndex: 3, lastTerm: 5 })
  })

  it('loses at most the record that contains a flipped byte, and reports the loss', async () => {
    const counts = new Map<string, number>()
    for (const path of [FIRST, SECOND]) {
      for (let at = 0; at < SEGMENT_BYTES; at += STEP) {
        const found = await outcome(flip(written.images[3]!, path, at), { before: written.contents[2]!, intact })
        const known = ['same', 'corrupt: 1/3', 'corrupt: 1/4', 'corrupt: 1/2', 'corrupt: 3/2', 'lost: 1', 'lost: 4']
        expect(known, `${path} at ${at}: ${found}`).toContain(found)
        counts.set(found, (counts.get(found) ?? 0) + 1)
      }
    }
    // Entry 2 of range 1 has a repair record, and the second segment's preamble repeats the checkpoints.
    expect(counts.get('corrupt: 3/2')).toBeGreaterThan(2000 / STEP - 2)
    expect(counts.get('lost: 1')).toBeGreaterThan(1)
    expect(counts.get('same')).toBeGreaterThan(40_000 / STEP)
  })

  it('never mistakes a flipped byte in the last batch for a torn write', async () => {
    for (let at = THIRD_BATCH; at < SEGMENT_BYTES; at += STEP) {
      const expected = { before: written.contents[1]!, intact: written.contents[2]! }
      expect(['same', 'corrupt: 3/2'], `at ${at}`).toContain(
        await outcome(flip(written.images[2]!, FIRST, at), expected),
      )
    }
  })

  it('recovers the same contents on every open after corruption, and accepts new batches', async () => {
    for (let at = 0; at < THIRD_BATCH + 8192; at += STEP * 7) {
      const files = filesOf(flip(written.images[3]!, FIRST, at))
      const first = contentsOf(await openTestWal(files, SEGMENT_BYTES))
      files.crash()
      const wal = await openTestWal(files, SEGMENT_BYTES)
      expect(contentsOf(wal), `at ${at}`).toEqual(first)
      await append(wal, [entriesItem(3, [entry(3, 4, 'next')])])
      files.crash()
      const again = contentsOf(await openTestWal(files, SEGMENT_BYTES))
      expect(again.ranges[0], `at ${at}`).toEqual(first.ranges[0])
      expect(again.ranges[1]!.corruptIndexes, `at ${at}`).toEqual(first.ranges[1]!.corruptIndexes)
      expect(again.ranges[1]!.entries.at(-1)!.payload).toBe('next')
    }
  })

  it('repairs one corrupt table of contents, and so survives later corruption of the other', async () => {
    for (const [path, batch] of [
      [FIRST, 0],
      [FIRST, THIRD_BATCH],
      [SECOND, 0],
    ] as const) {
      const { files } = await open(flip(written.images[3]!, path, batch + 60))
      files.contents(path)[batch + 4096 + 60]! ^= 1
      expect(contentsOf(await openTestWal(files, SEGMENT_BYTES))).toEqual(intact)
      expect(files.contents(path)).toEqual(written.images[3]!.get(path))
    }
  })

  it('throws WalDataLossError if both tables of contents of any batch are corrupt', async () => {
    const expected = { before: written.contents[2]!, intact }
    for (const [path, batch, back] of [
      [FIRST, 0, 4096],
      [FIRST, 8192, 4096],
      [FIRST, THIRD_BATCH, 4096],
      [SECOND, 0, 4096],
    ] as const) {
      for (const [front, second] of [
        [0, 0],
        [100, 0],
        [0, 100],
        [100, 100],
      ] as const) {
        const corrupted = flip(written.images[3]!, path, batch + front, batch + back + second)
        expect(await outcome(corrupted, expected), `${path} at ${batch}`).toBe('WAL lost')
      }
    }
  })

  /** Opens a WAL in which entry 2 of range 3 has a flipped byte. */
  async function openWithCorruptEntry() {
    const image = written.images[2]!
    const at = Buffer.from(image.get(FIRST)!).indexOf('z'.repeat(2000)) + 1000
    const files = filesOf(flip(image, FIRST, at))
    return { files, wal: await openTestWal(files, SEGMENT_BYTES) }
  }

  it('keeps the index and term of a corrupt entry', async () => {
    const { wal } = await openWithCorruptEntry()
    expect(wal.recovered.get(rangeId(3))).toMatchObject({
      corruptIndexes: [2],
      lastIndex: 2,
      lastTerm: 1,
      hasLostData: false,
    })
  })

  it('reads up to a corrupt entry', async () => {
    const { wal } = await openWithCorruptEntry()
    expect(readAll(wal, 3, 1, 2)).toHaveLength(1)
    expect(() => readAll(wal, 3, 2, 2)).toThrow('must not start at a corrupt entry')
  })

  it('rejects a repair of another length', async () => {
    const { wal } = await openWithCorruptEntry()
    await expect(append(wal, [repairItem(3, entry(2, 1))])).rejects.toThrow('differs in length')
  })

  it('ignores the repair of an entry that it does not have', async () => {
    const { wal } = await openWithCorruptEntry()
    // Replaced or truncated while the repair was waiting for another batch: there is nothing to repair.
    await append(wal, [repairItem(3, entry(2, 2)), repairItem(3, entry(9, 1)), repairItem(7, entry(1, 1))])
    expect(wal.corruptIndexes(rangeId(3))).toEqual([2])
  })

  it('repairs a corrupt entry durably', async () => {
    const { files, wal } = await openWithCorruptEntry()
    await append(wal, [repairItem(3, entry(2, 1, 'z'.repeat(2000)))])
    expect(wal.corruptIndexes(rangeId(3))).toEqual([])
    expect(readAll(wal, 3, 1, 2)[1]).toEqual(entry(2, 1, 'z'.repeat(2000)))
    const again = await openTestWal(files, SEGMENT_BYTES)
    expect(contentsOf(again).ranges).toEqual(written.contents[2]!.ranges)
  })

  it('loses nothing if a corrupt entry was later replaced or truncated', async () => {
    const later = await write([
      [entriesItem(1, [entry(1, 1, 'x'.repeat(500)), entry(2, 1, 'x'.repeat(500))])],
      [checkpointItem(1, { index: 1, term: 1 }), entriesItem(1, [entry(2, 2)])],
    ])
    for (let at = 400; at < 1400; at += STEP) {
      expect(await outcome(flip(later.images[1]!, FIRST, at), { intact: later.contents[1]! }), `at ${at}`).toBe('same')
    }
  })

  it('reports a lost checkpoint until the replica is replaced, even after its segment is deleted', async () => {
    const one = await write([
      [nodeItem({}), hardStateItem(2, hardState(1, 1, 0)), checkpointItem(2, { index: 3, term: 1 })],
    ])
    const at = Buffer.from(one.images[0]!.get(FIRST)!).indexOf('bookkeeping')
    const files = filesOf(flip(one.images[0]!, FIRST, at))
    const wal = await openTestWal(files, SEGMENT_BYTES)
    expect(wal.recovered.get(rangeId(2))).toMatchObject({ hasLostData: true, checkpoint: null })
    for (let index = 1; index <= 9; index += 1) {
      const truncated = { index: index - 1, term: index === 1 ? 0 : 1 }
      await append(wal, [entriesItem(1, [entry(index, 1)]), checkpointItem(1, truncated)])
    }
    await wal.close()
    expect(files.paths()).not.toContain(FIRST)
    const lines: unknown[] = []
    const logger = { log: (...line: unknown[]) => void lines.push(line) }
    const again = await openTestWal(files, SEGMENT_BYTES, undefined, logger)
    expect(again.recovered.get(rangeId(2))).toMatchObject({ hasLostData: true, checkpoint: null })
    expect(lines).toContainEqual(['error', expect.stringContaining('it stays inactive'), { range: 2 }])
    await append(again, [tombstoneItem(2, 2)])
    await append(again, [checkpointItem(2, { index: 1, term: 1 }, 2)])
    const reopened = await openTestWal(files, SEGMENT_BYTES)
    expect(reopened.recovered.get(rangeId(2))).toMatchObject({ hasLostData: false, lastIndex: 1 })
  })

  it('throws WalDataLossError if the only record of the directory token is corrupt', async () => {
    const first = written.images[0]!
    const at = Buffer.from(first.get(FIRST)!).indexOf('disk')
    const expected = { intact: written.contents[0]! }
    expect(await outcome(flip(first, FIRST, at), expected)).toBe('WAL lost')
    const second = Buffer.from(written.images[2]!.get(FIRST)!).indexOf('disk', THIRD_BATCH)
    expect(await outcome(flip(written.images[2]!, FIRST, second), { intact: written.contents[2]! })).toBe('same')
  })

  it('throws WalDataLossError if the only segment is empty and is not the first', async () => {
    const image = new Map([['wal/0000000007.seg', new Uint8Array(SEGMENT_BYTES)]])
    await expect(open(image)).rejects.toThrow(
      /0000000007\.seg at offset 0 is empty, although older segments were deleted/,
    )
    const first = new Map([[FIRST, new Uint8Array(SEGMENT_BYTES)]])
    expect((await open(first)).contents).toEqual(emptyContents)
  })

  it('never drops a batch that has a successor, in the same segment or the next one, whichever sector it lost', async () => {
    for (let sector = 0; sector < 48; sector += 1) {
      const corrupted = zeroSector(written.images[3]!, FIRST, sector * SECTOR_BYTES)
      const found = await outcome(corrupted, { before: written.contents[2]!, intact })
      expect(found, `sector ${sector}`).toMatch(/^(same|corrupt: (\d\/\d,?)+|lost: \d)$/)
    }
  })

  it('does not drop a corrupt batch when the next one is torn', async () => {
    const at = Buffer.from(written.images[3]!.get(FIRST)!).indexOf('z'.repeat(2000))
    const sector = Math.ceil(at / SECTOR_BYTES) * SECTOR_BYTES
    const corrupted = zeroSector(zeroSector(written.images[3]!, FIRST, sector), SECOND, 4096)
    const { files, contents } = await open(corrupted)
    expect(contents.ranges.map((range) => range.corruptIndexes)).toEqual([[], [2], []])
    expect(contentsOf(await openTestWal(files, SEGMENT_BYTES))).toEqual(contents)
  })

  it('throws WalDataLossError if a batch is missing before another one, even a torn one', async () => {
    const expected = { before: written.contents[2]!, intact }
    const lost = change(written.images[3]!, FIRST, (bytes) => bytes.fill(0, THIRD_BATCH))
    expect(await outcome(lost, expected)).toBe('WAL lost')
    expect(await outcome(zeroSector(lost, SECOND, 4096), expected)).toBe('WAL lost')
    const without = new Map([...written.images[3]!].filter(([path]) => path !== FIRST))
    expect(await outcome(without, expected)).toMatch('something else')
    const { ranges } = (await open(without)).contents
    expect(ranges.map(({ range, hasLostData }) => [range, hasLostData])).toEqual([
      [1, true],
      [4, false],
    ])
  })

  it.each([
    [1, FIRST],
    [3, FIRST],
    [3, SECOND],
  ])('reports the loss from truncating a file to any length (batch %d, %s)', async (last, path) => {
    const image = written.images[last]!
    const end = path === SECOND ? 8192 : last === 1 ? THIRD_BATCH : SEGMENT_BYTES
    for (let length = 0; length <= SEGMENT_BYTES; length += STEP * 3) {
      const short: Image = new Map([...image, [path, image.get(path)!.subarray(0, length)]])
      const found = await outcome(short, { before: written.contents[last - 1]!, intact: written.contents[last]! })
      const isPastData = length >= end + SECTOR_BYTES || (last === 3 && path === FIRST && length >= end)
      if (isPastData) expect(found, `${length} bytes`).toBe('same')
      // The batch number in the next segment can prove that no whole batch is missing.
      else if (path === FIRST && last === 3) expect(found, `${length} bytes`).toMatch(/^(same|corrupt|lost|WAL lost)/)
      else expect(found, `${length} bytes`).toBe('WAL lost')
    }
  })

  it('repairs a file that was truncated after its last batch', async () => {
    const image = written.images[1]!
    const short = new Map([...image, [FIRST, image.get(FIRST)!.subarray(0, THIRD_BATCH + SECTOR_BYTES)] as const])
    const { files, contents } = await open(short)
    expect(contents).toEqual(written.contents[1])
    expect(files.contents(FIRST)).toHaveLength(SEGMENT_BYTES)
  })
})
