import { describe, expect, it, vi } from 'vitest'
import type { Version } from '../../../../src/common/base/ids.js'
import type { Lineage } from '../../../../src/store/kv/types.js'
import type { WalItem } from '../../../../src/store/storage/types.js'
import { WalContents } from '../../../../src/store/storage/wal/contents.js'
import { append, checkpoint, entriesItem, entry, memoryFiles, nodeItem, openTestWal, rangeId } from './support.js'

const MiB = 1024 * 1024

/** Each range n + 1 was split from range n. */
function chain(length: number): WalItem[] {
  let lineage: Lineage | null = null
  return Array.from({ length }, (_, at) => {
    if (at > 0) lineage = { range: rangeId(at), to: at as Version, before: lineage }
    return checkpointWith(at + 1, lineage)
  })
}

function checkpointWith(range: number, lineage: Lineage | null): WalItem {
  const base = checkpoint(range, { index: 0, term: 0 })
  return {
    kind: 'checkpoint',
    range: rangeId(range),
    checkpoint: { ...base, bookkeeping: { ...base.bookkeeping, lineage } },
  }
}

async function bytesOf(items: readonly WalItem[]): Promise<number> {
  const wal = await openTestWal(memoryFiles(), 8 * MiB)
  await append(wal, items)
  return wal.appendedBytes
}

describe('the lineage of ranges', () => {
  it('takes constant WAL space per range, however long the chain of splits', async () => {
    const [short, long] = [await bytesOf(chain(300)), await bytesOf(chain(1_200))]
    expect(long / short).toBeLessThan(4.2)
  })

  it('takes constant space per range at the start of a new segment', async () => {
    const preambleRecords = async (ranges: number) => {
      const wal = await openTestWal(memoryFiles(), 64 * 1024)
      await append(wal, [nodeItem({}), ...chain(ranges)])
      const preamble = vi.spyOn(WalContents.prototype, 'preamble').mockClear()
      for (let index = 1; preamble.mock.calls.length === 0; index++)
        await append(wal, [entriesItem(99, [entry(index, 1, new Uint8Array(20_000))])])
      return preamble.mock.results[0]!.value.length
    }
    const [short, long] = [await preambleRecords(10), await preambleRecords(40)]
    expect(long / short).toBeLessThan(4.2)
  })

  it('is recovered with shared ancestors, even after its first segment is deleted', async () => {
    const files = memoryFiles()
    const items = chain(20)
    let wal = await openTestWal(files, 64 * 1024)
    await append(wal, [nodeItem({}), ...items])
    for (let index = 1; files.paths()[0] === 'wal/0000000001.seg'; index++) {
      await append(wal, [entriesItem(99, [entry(index, 1, new Uint8Array(20_000))])])
      const { checkpoint: base } = checkpointWith(99, null) as WalItem & { kind: 'checkpoint' }
      const position = { index: index as never, term: 1 as never }
      await append(wal, [
        { kind: 'checkpoint', range: rangeId(99), checkpoint: { ...base, truncated: position, applied: position } },
      ])
    }
    await wal.close()
    wal = await openTestWal(files, 64 * 1024)
    const lineageOf = (range: number) => wal.recovered.get(rangeId(range))!.checkpoint!.bookkeeping.lineage
    for (const item of items) {
      if (item.kind === 'checkpoint') expect(lineageOf(item.range)).toEqual(item.checkpoint.bookkeeping.lineage)
    }
    expect(lineageOf(20)!.before!.before).toBe(lineageOf(19)!.before)
  })
})
