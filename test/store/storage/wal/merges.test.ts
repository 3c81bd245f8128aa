import { expect, it } from 'vitest'
import type { Generation, Key } from '../../../../src/common/base/ids.js'
import type { Wal } from '../../../../src/store/storage/types.js'
import { WalContents } from '../../../../src/store/storage/wal/contents.js'
import { mergesRecord, tombstoneRecord } from '../../../../src/store/storage/wal/records.js'
import { append, hardState, hardStateItem, memoryFiles, openTestWal, rangeId, tombstoneItem } from './support.js'

const span = { start: 'a' as Key, end: null }
const spans = [{ span, range: rangeId(2), generation: 5 as Generation }]
const location = { segment: 1, offset: 0 }

function summaryOf({ merges, tombstones, vacated }: Pick<Wal, 'merges' | 'tombstones' | 'vacated'>) {
  return { ...merges, tombstones: [...tombstones.keys()], vacated: [...vacated.keys()] }
}

it.each([false, true])('merged spans replace tombstones across a restart (segment deleted: %s)', async (rolls) => {
  const files = memoryFiles()
  const wal = await openTestWal(files, 64 * 1024)
  const vacated = { span, generation: 1 as Generation }
  await append(wal, [...[3, 7, 8].map((id) => tombstoneItem(id, 2, vacated)), hardStateItem(7, hardState(1, 2, 0))])
  for (const id of [7, 3]) await append(wal, [{ kind: 'merges', spans, forgotten: [rangeId(id)] }])
  do await append(wal, [hardStateItem(2, hardState(1, 1, 0))])
  while (rolls && files.paths()[0] === 'wal/0000000001.seg')
  await wal.close()
  const reopened = await openTestWal(files, 64 * 1024)
  expect(summaryOf(reopened)).toEqual({ spans, highestForgotten: 7, tombstones: [8], vacated: [8] })
  expect([...reopened.recovered.keys()]).toEqual([2])
})

it('a corrupt record of merged spans drops no tombstone, and keeps the highest range id', () => {
  const contents = new WalContents()
  const tombstone = tombstoneRecord(7, 2 as never, 'drop')
  contents.apply(tombstone, tombstone.body, location)
  contents.apply(mergesRecord(7, { spans, forgotten: [rangeId(7)] }), null, location)
  expect(summaryOf(contents)).toEqual({ spans: [], highestForgotten: 7, tombstones: [7], vacated: [] })
})
