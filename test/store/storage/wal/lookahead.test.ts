import { describe, expect, it } from 'vitest'
import type { Files, WalFile } from '../../../../src/store/storage/files.js'
import type { MemoryFiles } from '../../../../src/testing/simulator/world/files.js'
import { FIRST, SECTOR_BYTES } from './images.js'
import { append, contentsOf, entriesItem, entry, memoryFiles, nodeItem, openTestWal, withSegments } from './support.js'

const SEGMENT_BYTES = 1024 * 1024
const LOOKAHEAD_BYTES = withSegments(SEGMENT_BYTES).walLookaheadBytes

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

describe('opening a WAL', () => {
  it('reads and zeroes only about one batch beyond the written data', async () => {
    const files = memoryFiles()
    const wal = await openTestWal(files.mount(), SEGMENT_BYTES)
    await append(wal, [nodeItem({}), entriesItem(1, [entry(1, 1)])])
    await append(wal, [entriesItem(1, [entry(2, 1)])])
    const writtenBytes = wal.appendedBytes
    await wal.close()
    const { files: watched, bytes } = counted(files)
    const again = await openTestWal(watched, SEGMENT_BYTES)
    expect(contentsOf(again).ranges[0]).toMatchObject({ lastIndex: 2 })
    // After the last batch, and at the start of the spare segment.
    expect(bytes.read).toBeLessThan(writtenBytes + 6 * LOOKAHEAD_BYTES)
    expect(bytes.written).toBeLessThan(writtenBytes + 2 * LOOKAHEAD_BYTES)
  })

  it('erases all of a large torn batch, whichever sector is missing', async () => {
    const [small, large] = [entry(1, 1), entry(2, 1, 'large '.repeat(20_000))]
    for (const sector of [0, 1, 8, 100, 230]) {
      const files = memoryFiles()
      const wal = await openTestWal(files.mount(), SEGMENT_BYTES)
      await append(wal, [nodeItem({}), entriesItem(1, [small])])
      await append(wal, [entriesItem(1, [large])])
      const at = files.contents(FIRST).lastIndexOf(0xff) + 1 - (wal.appendedBytes - 3 * 8192)
      await wal.close()
      files.contents(FIRST).fill(0, at + sector * SECTOR_BYTES, at + (sector + 1) * SECTOR_BYTES)
      const again = await openTestWal(files.mount(), SEGMENT_BYTES)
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
