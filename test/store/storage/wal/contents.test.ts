import { describe, expect, it } from 'vitest'
import type { Generation, LogIndex } from '../../../../src/common/base/ids.js'
import { k } from '../../replicas/requests.js'
import {
  append,
  checkpointItem,
  contentsOf,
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

const SEGMENT_BYTES = 32 * 1024

describe('the contents of the WAL', () => {
  it("drops a range's data on a tombstone, keeps the tombstone forever, and accepts only newer replicas", async () => {
    const files = memoryFiles()
    const wal = await openTestWal(files, SEGMENT_BYTES)
    await append(wal, [hardStateItem(2, hardState(3, 1, 1)), entriesItem(2, [entry(1, 1), entry(2, 3)])])
    await append(wal, [checkpointItem(2, { index: 1, term: 1 }), tombstoneItem(2, 4), tombstoneItem(3, 2)])
    expect(wal.tombstones.get(rangeId(2))).toBe(4)
    expect(() => readAll(wal, 2, 2, 2)).toThrow('does not hold')
    for (let index = 1; index <= 12; index += 1) {
      await append(wal, [entriesItem(1, [entry(index, 1)]), checkpointItem(1, { index, term: 1 })])
    }
    await wal.close()
    expect(files.paths()).not.toContain('wal/0000000001.seg')
    const again = await openTestWal(files, SEGMENT_BYTES)
    expect([...again.tombstones]).toEqual([
      [2, 4],
      [3, 2],
    ])
    expect([...again.recovered.keys()]).toEqual([1])
    await expect(append(again, [checkpointItem(2, { index: 7, term: 5 }, 3)])).rejects.toThrow('below the tombstone')
    await append(again, [checkpointItem(2, { index: 7, term: 5 }, 4)])
    await append(again, [entriesItem(2, [entry(8, 5)])])
    const reopened = await openTestWal(files, SEGMENT_BYTES)
    expect(reopened.tombstones.get(rangeId(2))).toBe(4)
    expect(reopened.recovered.get(rangeId(2))).toMatchObject({ hardState: hardState(0, null, 0), lastIndex: 8 })
  })

  it('keeps the first vacated span of a range after its segment is deleted', async () => {
    const files = memoryFiles()
    const wal = await openTestWal(files, SEGMENT_BYTES)
    const at = (generation: number) => ({
      span: { start: k('ä'), end: null },
      generation: generation as Generation,
    })
    await append(wal, [
      tombstoneItem(2, 4, at(3)),
      tombstoneItem(2, 5),
      tombstoneItem(2, 6, at(7)),
      tombstoneItem(3, 2),
    ])
    for (let index = 1; index <= 12; index += 1) {
      await append(wal, [entriesItem(1, [entry(index, 1)]), checkpointItem(1, { index, term: 1 })])
    }
    await wal.close()
    expect(files.paths()).not.toContain('wal/0000000001.seg')
    const { vacated } = await openTestWal(files, SEGMENT_BYTES)
    expect([...vacated]).toEqual([[2, at(3)]])
  })

  it('keeps entries after a truncation point only if the entry at that point has the same term', async () => {
    const files = memoryFiles()
    const wal = await openTestWal(files)
    const three = [entry(1, 1), entry(2, 1), entry(3, 1)]
    await append(
      wal,
      [1, 2, 3].map((range) => entriesItem(range, three)),
    )
    await append(wal, [
      checkpointItem(1, { index: 2, term: 1 }),
      checkpointItem(2, { index: 2, term: 4 }),
      checkpointItem(3, { index: 9, term: 4 }),
    ])
    await append(wal, [entriesItem(3, [entry(10, 4)])])
    const expected = [
      { lastIndex: 3, lastTerm: 1 },
      { lastIndex: 2, lastTerm: 4 },
      { lastIndex: 10, lastTerm: 4 },
    ]
    expect(wal.reader(rangeId(2)).term(2 as LogIndex)).toBe(4)
    expect(() => readAll(wal, 2, 3, 3)).toThrow('does not hold')
    expect(contentsOf(await openTestWal(files)).ranges).toMatchObject(expected)
  })

  it('does not resurrect entries discarded by a snapshot after an older segment is deleted', async () => {
    const files = memoryFiles()
    const wal = await openTestWal(files, SEGMENT_BYTES)
    await append(wal, [checkpointItem(1, { index: 3, term: 1 }), entriesItem(1, [entry(4, 1), entry(5, 1)])])
    // Entries 6 and 7 are written to the second segment, together with an entry of another range that keeps it.
    await append(wal, [entriesItem(9, [entry(1, 1, 'x'.repeat(20_000))])])
    await append(wal, [entriesItem(1, [entry(6, 1), entry(7, 1)]), entriesItem(8, [entry(1, 1)])])
    await append(wal, [checkpointItem(1, { index: 5, term: 2 }), checkpointItem(9, { index: 1, term: 1 })])
    await wal.close()
    expect(files.paths()[0]).toBe('wal/0000000002.seg')
    const again = await openTestWal(files, SEGMENT_BYTES)
    expect(again.recovered.get(rangeId(1))).toMatchObject({ lastIndex: 5, lastTerm: 2, hasLostData: false })
  })

  it('tracks configuration entries through replacement, truncation and restart', async () => {
    const files = memoryFiles()
    const wal = await openTestWal(files)
    const configuration = (index: number, term: number) => ({ ...entry(index, term), kind: 'configuration' as const })
    await append(wal, [entriesItem(1, [entry(1, 1), configuration(2, 1), entry(3, 1), configuration(4, 1)])])
    await append(wal, [entriesItem(1, [entry(4, 2), configuration(5, 2)])])
    expect(wal.configurations(rangeId(1))).toEqual([2, 5])
    expect((await openTestWal(files)).recovered.get(rangeId(1))!.configurations).toEqual([2, 5])
    await append(wal, [checkpointItem(1, { index: 3, term: 1 })])
    expect(wal.configurations(rangeId(1))).toEqual([5])
    expect((await openTestWal(files)).recovered.get(rangeId(1))!.configurations).toEqual([5])
    expect(wal.configurations(rangeId(2))).toEqual([])
  })

  it('keeps the latest node record', async () => {
    const files = memoryFiles()
    const wal = await openTestWal(files)
    await append(wal, [nodeItem({ nextStorage: 4, directoryToken: 'a token', incarnationCounter: 1 })])
    await append(wal, [
      nodeItem({ nextStorage: 5, directoryToken: 'a token', incarnationCounter: 2, stateMarker: 2 ** 40 }),
    ])
    const expected = { nextStorage: 5, directoryToken: 'a token', incarnationCounter: 2, stateMarker: 2 ** 40 }
    expect(wal.node).toEqual(expected)
    expect((await openTestWal(files)).node).toEqual(expected)
  })
})
