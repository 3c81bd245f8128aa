import type { LayerWriter } from './layer-writer.js'
import { inParallel } from './parallel.js'
import type { Moment, Source } from './source.js'

const RANGES_AT_ONCE = 16

/** Writes every change of the layer's versions. */
export async function writeChanges({ core, call, limits }: Source, moment: Moment, writer: LayerWriter): Promise<void> {
  const { from, to } = writer.layer
  const stream = writer.stream()
  await inParallel(moment.ranges, RANGES_AT_ONCE, async (range, failed) => {
    const open = [{ ...range, after: from, rotation: 0, waitMs: 0 }]
    for (let piece = open.pop(); piece !== undefined; piece = open.pop()) {
      failed.throwIfAborted()
      const asked = { kind: 'changes', ...piece, bytesMax: limits.changesBytesMax, keysOnly: false } as const
      const { changes, end, version, rotation } = await core.changesPage(asked, call)
      await stream.add(changes.filter((change) => change.version <= to))
      // The range was split.
      if (end < piece.end) open.push({ ...piece, start: end })
      // A replica that lags is given time.
      const waitMs = version > piece.after ? 0 : limits.changesWaitMs
      if (version < to) open.push({ start: piece.start, end, after: version, rotation, waitMs })
    }
  })
  await stream.end()
}
