import type { Files } from './files.js'

const FILE = 'CLEAN'
const ROOT = '.'

/**
 * Returns whether the previous process shut down cleanly. Durably removes the marker file, so that the next start finds
 * one only if this process reaches `writeShutdownMarker`.
 */
export async function consumeShutdownMarker(files: Files): Promise<boolean> {
  const marker = await files.read(FILE)
  if (marker === null) return false
  await files.remove(FILE)
  await files.syncDirectory(ROOT)
  return true
}

/** Records a clean shutdown. Call it last, after closing the WAL and the state store. */
export async function writeShutdownMarker(files: Files): Promise<void> {
  await files.replace(FILE, new Uint8Array(Buffer.from('this node was shut down cleanly\n')))
}
