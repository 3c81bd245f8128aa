import { describe, expect, it } from 'vitest'
import type { MemoryFiles } from '../../../src/testing/simulator/world/files.js'
import type { Files, WalFile } from '../../../src/store/storage/files.js'
import { FIRST, SECTOR_BYTES } from './log-images.js'
import { append, contentsOf, entriesItem, entry, memoryFiles, nodeItem, openLog, withSegments } from './log-support.js'

const SEGMENT_BYTES = 1024 * 1024
const REACH_BYTES = withSegments(SEGMENT_BYTES).walLookaheadBytes

/** Counts the bytes read and written. */
function counted(files: MemoryFiles) {
  const bytes = { read: 0, written: 0 }
  const watch = (file: WalFile): WalFile => ({
    size: file.size,
    close: () => file.close(),
    readSync: (range) => {
      bytes.read += range.length
      return file.readSync(range)
    },
    writeAndSync: (write, done) => {
      bytes.written += write.bytes.length
      file.writeAndSync(write, done)
    },
  })
  const mounted = files.mount()
  const watched: Files = { ...mounted, openWalFile: async (path) => watch(await mounted.openWalFile(path)) }
  return { files: watched, bytes }
}

describe('opening a log', () => {
  it('reads what was written and the space for one more batch, and zeros that space', async () => {
    const files = memoryFiles()
    const log = await openLog(files.mount(), SEGMENT_BYTES)
    await append(log, [nodeItem({}), entriesItem(1, [entry(1, 1)])])
    await append(log, [entriesItem(1, [entry(2, 1)])])
    const writtenBytes = log.appendedBytes
    await log.close()
    const { files: watched, bytes } = counted(files)
    const again = await openLog(watched, SEGMENT_BYTES)
    expect(contentsOf(again).ranges[0]).toMatchObject({ lastIndex: 2 })
    // After the last batch, and at the start of the spare segment.
    expect(bytes.read).toBeLessThan(writtenBytes + 6 * REACH_BYTES)
    expect(bytes.written).toBeLessThan(writtenBytes + 2 * REACH_BYTES)
  })

  it('leaves no parts of a large torn batch, wherever it was', async () => {
    const [small, large] = [entry(1, 1), entry(2, 1, 'large '.repeat(20_000))]
    for (const sector of [0, 1, 8, 100, 230]) {
      const files = memoryFiles()
      const log = await openLog(files.mount(), SEGMENT_BYTES)
      await append(log, [nodeItem({}), entriesItem(1, [small])])
      await append(log, [entriesItem(1, [large])])
      const at = files.contents(FIRST).lastIndexOf(0xff) + 1 - (log.appendedBytes - 3 * 8192)
      await log.close()
      files.contents(FIRST).fill(0, at + sector * SECTOR_BYTES, at + (sector + 1) * SECTOR_BYTES)
      const again = await openLog(files.mount(), SEGMENT_BYTES)
      expect(contentsOf(again).ranges[0], `sector ${sector}`).toMatchObject({ lastIndex: 1 })
      expect(
        files
          .contents(FIRST)
          .subarray(at)
          .every((byte) => byte === 0),
      ).toBe(true)
    }
  })
})
