import type { Files, WalFile } from '../../../../src/store/storage/files.js'
import { BLOCK_BYTES } from '../../../../src/store/storage/wal/layout.js'
import type { MemoryFiles } from '../../../../src/testing/simulator/world/files.js'

/** A block of a segment. */
export interface Block {
  readonly path: string
  readonly at: number
}

/** A disk with some blocks that can't be read until they are written. */
export class BadBlocks {
  readonly #bad = new Set<string>()
  readonly files: Files

  constructor(memory: MemoryFiles, blocks: readonly Block[]) {
    this.markUnreadable(blocks)
    const files = memory.mount()
    const openWalFile = async (path: string): Promise<WalFile> => this.#wrap(path, await files.openWalFile(path))
    const remove = (path: string): Promise<void> => {
      for (const block of this.#bad) if (block.startsWith(path)) this.#bad.delete(block)
      return files.remove(path)
    }
    this.files = { ...files, openWalFile, remove }
  }

  /** The blocks that still can't be read. */
  get remaining(): string[] {
    return [...this.#bad]
  }

  markUnreadable(blocks: readonly Block[]): void {
    for (const { path, at } of blocks) this.#bad.add(`${path} ${at}`)
  }

  #wrap(path: string, file: WalFile): WalFile {
    return {
      size: file.size,
      close: () => file.close(),
      readSync: ({ at, length }) => {
        const first = at - (at % BLOCK_BYTES)
        for (let block = first; block < at + length; block += BLOCK_BYTES) {
          if (!this.#bad.has(`${path} ${block}`)) continue
          throw Object.assign(new Error('EIO: i/o error, read'), { code: 'EIO' })
        }
        return file.readSync({ at, length })
      },
      writeAndSync: (write, done) => {
        const end = write.at + write.bytes.length
        for (let block = write.at; block + BLOCK_BYTES <= end; block += BLOCK_BYTES)
          this.#bad.delete(`${path} ${block}`)
        file.writeAndSync(write, done)
      },
    }
  }
}
