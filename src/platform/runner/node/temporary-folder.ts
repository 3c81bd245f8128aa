import { lstatSync, mkdtempSync, readdirSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import { removeOnExit } from '../../../app/for-runners.js'

const PREFIX = 'holdfast-runner-'
const SOCKET = 'owner'
/** Longer paths of sockets would be truncated on macOS. */
const SOCKET_PATH_BYTES_MAX = 103

/**
 * Creates a runner's folder in `parent`. It is deleted when this process ends, or earlier by `remove`.
 *
 * If a whole container is killed, nothing is left to delete the folder, and its volume may survive. Each runner therefore
 * listens on a socket in its folder, and deletes the folders on whose socket nobody listens.
 */
export function createTemporaryFolder(parent: string): { path: string; remove(): Promise<void> } {
  const cleaned = removeAbandoned(parent).catch(() => {})
  const path = mkdtempSync(join(parent, PREFIX))
  const removeFolder = removeOnExit(path)
  // Without a socket, the folder is merely never taken for abandoned.
  const server = createServer((socket) => socket.destroy()).on('error', () => {})
  if (Buffer.byteLength(join(path, SOCKET)) <= SOCKET_PATH_BYTES_MAX) server.listen(join(path, SOCKET)).unref()
  return {
    path,
    async remove() {
      await Promise.all([cleaned, removeFolder()])
      server.close()
    },
  }
}

async function removeAbandoned(parent: string): Promise<void> {
  for (const name of readdirSync(parent).filter((each) => each.startsWith(PREFIX))) {
    const folder = join(parent, name)
    const isOwn = lstatSync(folder, { throwIfNoEntry: false })?.uid === process.getuid?.()
    if (isOwn && (await refusesConnections(join(folder, SOCKET)))) await rm(folder, { recursive: true, force: true })
  }
}

function refusesConnections(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(path, () => socket.destroy())
    socket.on('error', (error: NodeJS.ErrnoException) => resolve(error.code === 'ECONNREFUSED'))
    socket.on('close', () => resolve(false))
  })
}
