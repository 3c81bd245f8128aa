import { beforeAll, describe, expect, it } from 'vitest'
import type { WalItem } from '../../../../src/store/storage/types.js'
import { BLOCK_BYTES } from '../../../../src/store/storage/wal/layout.js'
import type { MemoryFiles } from '../../../../src/testing/simulator/world/files.js'
import { BadBlocks, type Block } from './bad-blocks.js'
import {
  type Contents,
  change,
  FIRST,
  filesOf,
  type Image,
  open,
  outcome,
  outcomeOn,
  SECOND,
  SEGMENT_BYTES,
  write,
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
  memoryFiles,
  nodeItem,
  openTestWal,
  rangeId,
  readAll,
  tombstoneItem,
} from './support.js'

const entries = Array.from({ length: 100 }, (_, i) => entry(i + 1, 1))

/**
 * The first batch's tables of contents span two blocks each. The second batch starts the second segment, and has a
 * record longer than a block.
 */
const batches: WalItem[][] = [
  [nodeItem({ nextStorage: 2 }), hardStateItem(1, hardState(1, 1, 0)), entriesItem(1, entries)],
  [entriesItem(3, [entry(1, 1, 'y'.repeat(5000))]), tombstoneItem(7, 3), checkpointItem(4, { index: 9, term: 1 })],
  [entriesItem(1, [entry(101, 2)]), nodeItem({ nextStorage: 9 })],
]
const FIRST_END = 5 * BLOCK_BYTES
const SECOND_BATCH_END = 3 * BLOCK_BYTES

interface WalCase {
  readonly image: Image
  readonly intact: Contents
  readonly before: Contents
}

describe('a WAL with unreadable blocks', () => {
  let wals: WalCase[]

  beforeAll(async () => {
    const { images, contents } = await write(batches)
    wals = images.map((image, n) => ({ image, intact: contents[n]!, before: contents[n - 1] ?? emptyContents }))
    expect(wals.map(({ image }) => [...image.keys()])).toEqual([[FIRST], [FIRST, SECOND], [FIRST, SECOND]])
  })

  it('treats any unreadable block like one overwritten with garbage, and rewrites it', async () => {
    const outcomes = new Map<string, string>()
    for (const [n, wal] of [...wals, withSpare(wals[0]!)].entries()) {
      for (const block of blocksOf(wal.image)) {
        outcomes.set(`${n} ${block.path} ${block.at}`, await comparedWithGarbage(wal, [block]))
      }
    }
    const lost = [...outcomes].filter(([, found]) => found === 'WAL lost').map(([block]) => block)
    // This block holds the only record of the directory token.
    expect(lost).toEqual([`0 ${FIRST} ${BLOCK_BYTES}`, `3 ${FIRST} ${BLOCK_BYTES}`])
    expect(outcomes.get(`1 ${SECOND} 0`)).toBe('corrupt: 3/1')
    expect(outcomes.get(`1 ${SECOND} ${BLOCK_BYTES}`)).toBe('corrupt: 3/1; lost: 4')
    expect(outcomes.get(`2 ${SECOND} ${SECOND_BATCH_END}`)).toBe('corrupt: 1/101')
    for (const wal of [0, 1, 2]) expect(outcomes.get(`${wal} ${FIRST} ${FIRST_END}`)).toBe('same')
  })

  it('treats any two unreadable blocks like ones overwritten with garbage', async () => {
    for (const wal of wals) {
      const blocks = blocksOf(wal.image)
      for (const [i, block] of blocks.entries()) {
        for (const other of blocks.slice(i + 1)) await comparedWithGarbage(wal, [block, other])
      }
    }
  })

  it('drops a last batch that has one unreadable and one unwritten block', async () => {
    const { image, intact, before } = wals[2]!
    const [front, back] = [SECOND_BATCH_END, SECOND_BATCH_END + BLOCK_BYTES]
    for (const [unwritten, unreadable] of [
      [front, back],
      [back, front],
    ] as const) {
      const torn = change(image, SECOND, (bytes) => bytes.fill(0, unwritten, unwritten + BLOCK_BYTES))
      const disk = new BadBlocks(filesOf(torn), [{ path: SECOND, at: unreadable }])
      expect(await outcomeOn(disk.files, { intact, before }), `${unwritten}`).toBe('cut')
      expect(disk.remaining).toEqual([])
    }
  })

  it.each([
    ['the first block is harmless if nothing follows it', [0], 'same'],
    ['later blocks are harmless if the first is empty', [1, 2], 'same'],
    ['the first two blocks may have held a whole batch', [0, 1], 'WAL lost'],
  ])('after the last batch, %s', async (_, numbers, expected) => {
    const { image, intact } = wals[1]!
    const blocks = numbers.map((number) => ({ path: SECOND, at: SECOND_BATCH_END + number * BLOCK_BYTES }))
    const disk = new BadBlocks(filesOf(image), blocks)
    expect(await outcomeOn(disk.files, { intact })).toBe(expected)
    expect(disk.remaining).toHaveLength(expected === 'same' ? 0 : 2)
  })

  it('rewrites an unreadable block even if its content equals the placeholder', async () => {
    const guessed = entry(1, 1, new Uint8Array(3 * BLOCK_BYTES).fill(0xa5))
    const { images, contents } = await write([[nodeItem({}), entriesItem(1, [guessed])]])
    for (const at of [BLOCK_BYTES, 2 * BLOCK_BYTES]) {
      const disk = new BadBlocks(filesOf(images[0]!), [{ path: FIRST, at }])
      expect(await outcomeOn(disk.files, { intact: contents[0]! })).toBe('same')
      expect(disk.remaining).toEqual([])
    }
  })

  it('fails without changing anything if a whole segment is unreadable', async () => {
    const files = filesOf(wals[2]!.image)
    const disk = new BadBlocks(files, blocksOf(new Map([[SECOND, files.contents(SECOND)]])))
    await expect(openTestWal(disk.files, SEGMENT_BYTES)).rejects.toThrow('EIO: i/o error, read')
    expect(imageOf(files)).toEqual(wals[2]!.image)
  })

  it('calls fatal if a running node reads one, and reports the loss at the next start', async () => {
    const disk = new BadBlocks(filesOf(wals[2]!.image), [])
    const wal = await openTestWal(disk.files, SEGMENT_BYTES)
    disk.markUnreadable([{ path: SECOND, at: SECOND_BATCH_END }])
    expect(() => readAll(wal, 1, 101, 101)).toThrow('fatal: cannot read the WAL segment')
    expect(await outcomeOn(disk.files, wals[2]!)).toBe('corrupt: 1/101')
  })
})

function withSpare(wal: WalCase): WalCase {
  return { ...wal, image: new Map([...wal.image, [SECOND, new Uint8Array(SEGMENT_BYTES)]]) }
}

function blocksOf(image: Image): Block[] {
  return [...image].flatMap(([path, bytes]) =>
    Array.from({ length: bytes.length / BLOCK_BYTES }, (_, number) => ({ path, at: number * BLOCK_BYTES })),
  )
}

function imageOf(files: MemoryFiles): Image {
  return new Map(files.paths().map((path) => [path, files.contents(path).slice()]))
}

/**
 * Returns the recovery outcome when these blocks are unreadable. Checks that it equals the outcome with garbage in
 * their place, and that every loss is reported.
 */
async function comparedWithGarbage({ image, intact, before }: WalCase, blocks: readonly Block[]): Promise<string> {
  const named = blocks.map(({ path, at }) => `${path} ${at}`).join()
  const garbage = blocks.reduce((changed, { path, at }) => {
    return change(changed, path, (bytes) => bytes.fill(0x5c, at, at + BLOCK_BYTES))
  }, image)
  const memory = filesOf(image)
  const disk = new BadBlocks(memory, blocks)
  const found = await outcomeOn(disk.files, { intact, before })
  expect(found, named).toMatch(/^(same|corrupt|lost|WAL lost)/)
  expect(found, named).toBe(await outcome(garbage, { intact, before }))
  if (found === 'WAL lost') return found
  const { files, contents } = await open(garbage)
  // The unused tail of a full segment is read only by recovery, and never rewritten.
  const isFull = image.get(SECOND)?.some((byte) => byte !== 0)
  const unused = blocks.filter(({ path, at }) => isFull && path === FIRST && at === FIRST_END)
  expect(disk.remaining, named).toEqual(unused.map(({ path, at }) => `${path} ${at}`))
  if (unused.length === 0) expect(imageOf(memory), named).toEqual(imageOf(files))
  expect(contentsOf(await openTestWal(disk.files, SEGMENT_BYTES)), named).toEqual(contents)
  return found
}

describe('an unreadable block of a simulated disk', () => {
  it('survives WAL recovery, which rewrites it and makes it readable again', async () => {
    const files = memoryFiles()
    const wal = await openTestWal(files)
    await append(wal, [entriesItem(2, [entry(1, 1), entry(2, 1)])])
    await append(wal, [entriesItem(2, [entry(3, 1)])])
    await wal.close()
    const path = files.paths().find((each) => each.startsWith('wal/'))!
    files.makeUnreadable(path, 5_000)
    const read = async () => (await files.openWalFile(path)).readSync({ at: 4_096, length: 1 })
    await expect(read()).rejects.toMatchObject({ code: 'EIO' })
    const again = await openTestWal(files)
    expect(again.recovered.get(rangeId(2))?.lastIndex).toBe(3)
    await again.close()
    expect(await read()).toHaveLength(1)
  })
})
