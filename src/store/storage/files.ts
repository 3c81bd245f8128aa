/** What storage needs of a file system: implemented in files-node.ts, and for simulations in src/testing/simulator/world. */

/** An open log file. Only one writeAndSync may run at a time. */
export interface WalFile {
  readonly size: number
  /** Writes in place and makes that durable (fdatasync), on a separate thread. */
  writeAndSync(write: { bytes: Uint8Array; at: number }, done: (error: Error | null) => void): void
  readSync(range: { at: number; length: number }): Uint8Array
  close(): Promise<void>
}

/** The data directory. Paths are relative to it, with '/'. */
export interface Files {
  list(directory: string): Promise<string[]>
  makeDirectory(directory: string): Promise<void>
  /** Creates a file of `size` zero bytes. File and directory are synced when it resolves. Does not use the log's sync thread. */
  createWalFile(path: string, size: number): Promise<WalFile>
  openWalFile(path: string): Promise<WalFile>
  /** null: there is no such file. For small files. */
  read(path: string): Promise<Uint8Array | null>
  /** Replaces the file atomically: temporary file, fsync, rename, fsync of the directory. */
  replace(path: string, bytes: Uint8Array): Promise<void>
  remove(path: string): Promise<void>
  syncDirectory(directory: string): Promise<void>
}
