export type Folder = 'layers' | 'parts'

/** Where backups are kept. Files are written once. Failures are a HoldfastError that names the location. */
export interface BackupStore {
  readonly location: string
  /** In any order. May include what an interrupted `write` has left, under a name that begins with the file's. */
  list(folder: Folder, prefix: string): Promise<readonly string[]>
  /** Null: there is no such file. */
  read(folder: Folder, name: string): Promise<Uint8Array | null>
  /** The file appears whole or not at all, and is durable when this resolves. */
  write(folder: Folder, name: string, bytes: Uint8Array): Promise<void>
  /** Durable when it resolves. Files that do not exist are no error. */
  remove(folder: Folder, names: readonly string[]): Promise<void>
  close(): Promise<void>
}
