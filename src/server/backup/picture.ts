import { type Key, NO_VERSION, type Version } from '../../common/base/ids.js'
import type { StateRecord } from '../../store/kv/types.js'
import type { Row } from '../../common/protocol/rows.js'
import type { EarlierKeys } from './earlier-keys.js'
import type { LayerWriter } from './layer-writer.js'
import type { Layer } from './layers.js'
import { inParallel } from './parallel.js'
import { addTo, emptyTally, tallyOf } from './parts.js'
import type { RangeTally } from './repository.js'
import type { KeySpan, Moment, Source } from './source.js'

/** Neighbouring ranges are read as one slice, so that small ones share their parts. */
const SLICES_MAX = 16
const SLICES_AT_ONCE = 4

/** The cluster has a row that is older than the last picture, which does not have it: it was recovered, or set back. */
export class HistoryDiffers extends Error {
  override readonly name = 'HistoryDiffers'
}

/** Reads all rows at the moment, and writes those that differ from `earlier`. Returns what each range held. */
export async function writePicture(
  { core, call, limits }: Source,
  { version: at, ranges }: Moment,
  { writer, earlier }: { writer: LayerWriter; earlier(span: KeySpan): EarlierKeys },
): Promise<readonly RangeTally[]> {
  const tallies = ranges.map(({ start }) => ({ start, ...emptyTally() }))
  const size = Math.ceil(ranges.length / SLICES_MAX)
  const firsts = [...ranges.keys()].filter((index) => index % size === 0)
  await inParallel(firsts, SLICES_AT_ONCE, async (first, failed) => {
    const slice = ranges.slice(first, first + size)
    const keys = earlier({ start: slice[0]!.start, end: slice.at(-1)!.end })
    const stream = writer.stream()
    for (const [offset, { start, end }] of slice.entries()) {
      for (let from = start; from < end; ) {
        failed.throwIfAborted()
        const asked = { start: from, end, at, reverse: false, keysOnly: false, limit: limits.scanRowsMax }
        const { rows, resume } = await core.scanPage(asked, call)
        for (const row of rows) addTo(tallies[first + offset]!, tallyOf(row))
        for (const limit = resume ?? end; from < limit; ) {
          const known = await keys.next(limit)
          const now = rows.filter(({ key }) => from <= key && key < known.end)
          await stream.add(differences(writer.layer, known.versions, now))
          from = known.end
        }
      }
    }
    await stream.end()
  })
  return tallies
}

/** In the order of their keys. Uses up `before`. */
function differences({ from, to }: Layer, before: Map<Key, Version>, rows: readonly Row[]): StateRecord[] {
  const records: StateRecord[] = []
  for (const row of rows) {
    const isSame = before.get(row.key) === row.version
    before.delete(row.key)
    if (isSame) continue
    // A restore would take the record with the higher version.
    if (row.version <= from) throw new HistoryDiffers('the cluster has lost writes that the last backup has')
    // A small value shares its buffer with its neighbours, which few changed rows must not keep in memory.
    records.push(from === NO_VERSION ? row : { ...row, value: new Uint8Array(row.value) })
  }
  if (before.size === 0) return records
  for (const key of before.keys()) records.push({ key, version: to, codec: 'bytes', value: null })
  return records.sort((a, b) => (a.key < b.key ? -1 : 1))
}
