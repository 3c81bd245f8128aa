import { open, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { ByteWriter } from '../../../common/protocol/log/bytes.js'
import { syncDirectory } from '../directories.js'
import { writeLogFile } from './log-format.js'
import { type LevelManifest, type LiveTable, Tag } from './manifest.js'

// Writes LevelDB's metadata files after a repair. The MANIFEST lists the table files that make up the database, and the
// file CURRENT names the MANIFEST in use.

/**
 * Sets the tables of a closed database by writing a new MANIFEST and then CURRENT. Each step is synced, so after a
 * power failure either the old or the new set is in effect. LevelDB deletes unreferenced files when it next opens.
 * `nextFile` must be an unused file number.
 */
export async function writeManifest(
  directory: string,
  manifest: LevelManifest,
  { tables, nextFile }: { readonly tables: readonly LiveTable[]; readonly nextFile: number },
): Promise<void> {
  const name = `MANIFEST-${String(nextFile).padStart(6, '0')}`
  const edit = new ByteWriter()
  edit.varint(Tag.comparator)
  edit.blob(manifest.comparator)
  for (const [tag, value] of [
    [Tag.logNumber, manifest.logNumber],
    [Tag.nextFile, nextFile + 1],
    [Tag.lastSequence, manifest.lastSequence],
  ] as const) {
    edit.varint(tag)
    edit.varint(value)
  }
  for (const table of tables) {
    edit.varint(Tag.newFile)
    edit.varint(table.level)
    edit.varint(table.number)
    edit.varint(table.bytes)
    edit.blob(table.smallest)
    edit.blob(table.largest)
  }
  await writeSynced(join(directory, name), writeLogFile(edit.view()))
  await syncDirectory(directory)
  await writeCurrent(directory, name)
}

/** Makes LevelDB use this MANIFEST when it is opened next. */
export async function writeCurrent(directory: string, name: string): Promise<void> {
  // LevelDB names its own temporary files `<number>.dbtmp`, so it cleans this one up after a crash.
  const temporary = join(directory, `${name.slice(-6)}.dbtmp`)
  await writeSynced(temporary, Buffer.from(`${name}\n`, 'latin1'))
  await rename(temporary, join(directory, 'CURRENT'))
  await syncDirectory(directory)
}

export async function writeSynced(path: string, bytes: Uint8Array): Promise<void> {
  const file = await open(path, 'w', 0o600)
  try {
    await file.writeFile(bytes)
    await file.sync()
  } finally {
    await file.close()
  }
}
