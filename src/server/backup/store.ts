/**
 * The subfolders of a backup location. 'chunks' holds the data files, and 'manifests' one file per backup that lists
 * its chunks.
 */
export type BackupFolder = 'manifests' | 'chunks'

/**
 * The storage that holds backups: a folder or an S3 bucket. Files are immutable. Every failure is a HoldfastError that
 * names the location.
 */
export interface BackupStore {
  readonly location: string
  /**
   * Lists all file names in any order, or fails. May include the temporary file of an interrupted `write`, whose name
   * starts with the intended name.
   */
  list(folder: BackupFolder, prefix: string): Promise<readonly string[]>
  /** Returns null if the file does not exist. */
  read(folder: BackupFolder, name: string): Promise<Uint8Array | null>
  /** Writes a file atomically. It is durable when the promise resolves. */
  write(folder: BackupFolder, name: string, bytes: Uint8Array): Promise<void>
  /** Deletes files durably, ignoring those that do not exist. */
  remove(folder: BackupFolder, names: readonly string[]): Promise<void>
  close(): Promise<void>
}
