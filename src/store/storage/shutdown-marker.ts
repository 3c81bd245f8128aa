import type { Files } from './files.js'

const FILE = 'CLEAN'
const TOP = '.'

/**
 * Whether the previous process shut down cleanly. Removes its mark durably, so that the next start finds one only if
 * `writeShutdownMarker` was reached again.
 */
export async function consumeShutdownMarker(files: Files): Promise<boolean> {
  const mark = await files.read(FILE)
  if (mark === null) return false
  await files.remove(FILE)
  await files.syncDirectory(TOP)
  return true
}

/** Call this last, when the log and the state store are closed. */
export async function writeShutdownMarker(files: Files): Promise<void> {
  await files.replace(FILE, new Uint8Array(Buffer.from('this node was stopped in order\n')))
}
