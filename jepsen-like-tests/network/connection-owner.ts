import { readdir, readFile, readlink } from 'node:fs/promises'

/** Column indexes in /proc/net/tcp. */
const LOCAL = 1
const REMOTE = 2
const INODE = 9

/**
 * Returns which of these processes owns the TCP connection between the local ports `from` and `to`, or null if none.
 */
export async function connectionOwner(
  { from, to }: { from: number; to: number },
  processIds: readonly number[],
): Promise<number | null> {
  const socket = `socket:[${await inodeOf(from, to)}]`
  for (const pid of processIds) {
    const folder = `/proc/${pid}/fd`
    const descriptors = await readdir(folder).catch(() => [])
    for (const descriptor of descriptors)
      if ((await readlink(`${folder}/${descriptor}`).catch(() => '')) === socket) return pid
  }
  return null
}

async function inodeOf(from: number, to: number): Promise<string | null> {
  const [local, remote] = [from, to].map((port) => `:${port.toString(16).toUpperCase().padStart(4, '0')}`)
  for (const table of ['/proc/net/tcp', '/proc/net/tcp6']) {
    const lines = (await readFile(table, 'utf8').catch(() => '')).split('\n')
    for (const line of lines) {
      const columns = line.trim().split(/\s+/)
      if (columns[LOCAL]?.endsWith(local!) && columns[REMOTE]?.endsWith(remote!)) return columns[INODE] ?? null
    }
  }
  return null
}
