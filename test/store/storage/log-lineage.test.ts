import { describe, expect, it } from 'vitest'
import type { Version } from '../../../src/common/base/ids.js'
import type { Lineage } from '../../../src/store/kv/types.js'
import type { WalItem } from '../../../src/store/storage/types.js'
import { append, checkpoint, entriesItem, entry, memoryFiles, nodeItem, openLog, rangeId } from './log-support.js'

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
  const of = checkpoint(range, { index: 0, term: 0 })
  return {
    kind: 'checkpoint',
    range: rangeId(range),
    checkpoint: { ...of, bookkeeping: { ...of.bookkeeping, lineage } },
  }
}

async function bytesOf(items: readonly WalItem[]): Promise<number> {
  const log = await openLog(memoryFiles(), 8 * MiB)
  await append(log, items)
  return log.appendedBytes
}

describe('the lineage of ranges', () => {
  it('takes the same space in the log for each range, however long it is', async () => {
    const [short, long] = [await bytesOf(chain(300)), await bytesOf(chain(1_200))]
    expect(long / short).toBeLessThan(4.2)
  })

  it('is restored whenever the log is opened, with common parts shared, even when its first segment is gone', async () => {
    const files = memoryFiles()
    const items = chain(20)
    let log = await openLog(files, 64 * 1024)
    await append(log, [nodeItem({}), ...items])
    for (let index = 1; files.paths()[0] === 'wal/0000000001.seg'; index++) {
      await append(log, [entriesItem(99, [entry(index, 1, new Uint8Array(20_000))])])
      const { checkpoint: of } = checkpointWith(99, null) as WalItem & { kind: 'checkpoint' }
      const place = { index: index as never, term: 1 as never }
      await append(log, [
        { kind: 'checkpoint', range: rangeId(99), checkpoint: { ...of, truncated: place, applied: place } },
      ])
    }
    await log.close()
    log = await openLog(files, 64 * 1024)
    const lineageOf = (range: number) => log.recovered.get(rangeId(range))!.checkpoint!.bookkeeping.lineage
    for (const item of items) {
      if (item.kind === 'checkpoint') expect(lineageOf(item.range)).toEqual(item.checkpoint.bookkeeping.lineage)
    }
    expect(lineageOf(20)!.before!.before).toBe(lineageOf(19)!.before)
  })
})
