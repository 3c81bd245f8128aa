/** The file system port. files-node.ts implements it on a real disk, and the simulator implements it in memory. */

/** An open WAL segment file. Only one `writeAndSync` may run at a time. */
export interface WalFile {
  readonly size: number
  /** Writes in place and makes that durable (fdatasync), on a separate thread. */
  writeAndSync(write: { bytes: Uint8Array; at: number }, done: (error: Error | null) => void): void
  readSync(range: { at: number; length: number }): Uint8Array
  close(): Promise<void>
}

/** The data directory. Paths are relative to it and use '/' as the separator. */
export interface Files {
  list(directory: string): Promise<string[]>
  makeDirectory(directory: string): Promise<void>
  /** Creates a zero-filled file and syncs both it and its directory. Does not use the WAL's sync thread. */
  createWalFile(path: string, size: number): Promise<WalFile>
  openWalFile(path: string): Promise<WalFile>
  /** Reads a small file in full. Resolves to null if it does not exist. */
  read(path: string): Promise<Uint8Array | null>
  /** Replaces the file atomically: temporary file, fsync, rename, fsync of the directory. */
  replace(path: string, bytes: Uint8Array): Promise<void>
  remove(path: string): Promise<void>
  syncDirectory(directory: string): Promise<void>
}
