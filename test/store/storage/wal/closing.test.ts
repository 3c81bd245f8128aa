import { describe, expect, it } from 'vitest'
import type { Files, WalFile } from '../../../../src/store/storage/files.js'
import { WalDataLossError } from '../../../../src/store/storage/wal/data-loss-error.js'
import { append, entriesItem, entry, hardState, hardStateItem, memoryFiles, nodeItem, openTestWal } from './support.js'

/** Counts the open files. */
function counting(inner: Files): { files: Files; open: () => number } {
  const open = new Set<WalFile>()
  const watched = (file: WalFile): WalFile => {
    const seen: WalFile = {
      size: file.size,
      writeAndSync: (write, done) => file.writeAndSync(write, done),
      readSync: (range) => file.readSync(range),
      async close() {
        open.delete(seen)
        await file.close()
      },
    }
    open.add(seen)
    return seen
  }
  const files: Files = {
    list: (directory) => inner.list(directory),
    makeDirectory: (directory) => inner.makeDirectory(directory),
    createWalFile: async (path, size) => watched(await inner.createWalFile(path, size)),
    openWalFile: async (path) => watched(await inner.openWalFile(path)),
    read: (path) => inner.read(path),
    replace: (path, bytes) => inner.replace(path, bytes),
    remove: (path) => inner.remove(path),
    syncDirectory: (directory) => inner.syncDirectory(directory),
  }
  return { files, open: () => open.size }
}

describe('a WAL that fails to open', () => {
  it("leaves no file open, whether it has lost data or can't be written", async () => {
    const memory = memoryFiles()
    const wal = await openTestWal(memory)
    await append(wal, [nodeItem({}), entriesItem(1, [entry(1, 1)])])
    await append(wal, [hardStateItem(1, hardState(2, null, 1))])
    await wal.close()
    const { files, open } = counting(memory)
    const intact = await openTestWal(files)
    expect(open()).toBeGreaterThan(0)
    await intact.close()
    expect(open()).toBe(0)
    memory.failure = new Error('EIO')
    await expect(openTestWal(files)).rejects.toThrow('cannot write')
    expect(open()).toBe(0)
    memory.failure = null
    memory.contents('wal/0000000001.seg').fill(7, 0, 8192)
    await expect(openTestWal(files)).rejects.toThrow(WalDataLossError)
    expect(open()).toBe(0)
  })
})
