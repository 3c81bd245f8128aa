// What a node needs from its machine. Users read it in docs/guides/operations.md.
import { readFile, statfs } from 'node:fs/promises'
import { memoryLimitBytes } from '../../store/storage/memory.js'

const MiB = 1024 * 1024
/** With this many open files, no limit of `connectionLimitsFor` is lowered. */
const OPEN_FILES_MIN = 16_384
/** The memory that a busy node needs besides its caches. `npm run bench -- soak` measures it. */
const OVERHEAD_BYTES = 768 * MiB
const FREE_INODES_MIN = 1_000

/** The limits of this process and its data directory. Each is infinite if there is none, or if it is unknown. */
export interface MachineLimits {
  readonly openFiles: number
  readonly fileBytes: number
  readonly memoryBytes: number
  readonly freeInodes: number
}

/** How many sockets each part of a node may have open. */
export interface ConnectionLimits {
  readonly clients: number
  readonly peers: number
  readonly forwarded: number
  readonly monitoring: number
}

export async function readMachineLimits(dataDir: string): Promise<MachineLimits> {
  // Only Linux has this file. Node has already raised the soft limit of open files to the hard one.
  const table = await readFile('/proc/self/limits', 'utf8').catch(() => '')
  const softLimit = (name: string) =>
    Number(new RegExp(`^Max ${name} +(\\d+)`, 'm').exec(table)?.[1] ?? Number.POSITIVE_INFINITY)
  const disk = await statfs(dataDir)
  return {
    openFiles: softLimit('open files'),
    fileBytes: softLimit('file size'),
    memoryBytes: memoryLimitBytes(),
    // A file system that creates inodes on demand reports none.
    freeInodes: disk.files > 0 ? disk.ffree : Number.POSITIVE_INFINITY,
  }
}

/**
 * Divides the open files, so that connections cannot take those that storage needs. A node that fails to open a WAL
 * segment must exit. LevelDB takes up to a fifth of the limit, which leaves a seventh for the WAL and the rest.
 */
export function connectionLimitsFor({ openFiles }: Pick<MachineLimits, 'openFiles'>): ConnectionLimits {
  const share = (fraction: number) => Math.ceil(Math.min(openFiles, OPEN_FILES_MIN) * fraction)
  return {
    clients: share(1 / 4),
    peers: share(1 / 4),
    forwarded: share(1 / 8),
    monitoring: Math.min(share(1 / 32), 128),
  }
}

/** One warning for each limit that is too low, with its effect and how to raise it. */
export function machineWarnings(machine: MachineLimits, cacheBytes: number): string[] {
  const { openFiles, fileBytes, memoryBytes, freeInodes } = machine
  const inMib = (bytes: number) => `${Math.floor(bytes / MiB)} MiB`
  const warnings: string[] = []
  if (openFiles < OPEN_FILES_MIN) {
    const effect = `so this node accepts only ${connectionLimitsFor(machine).clients} client connections`
    warnings.push(`the limit of open files is ${openFiles}, ${effect}. Raise it to 65536 (ulimit -Hn, or LimitNOFILE)`)
  }
  if (Number.isFinite(fileBytes)) {
    const effect = 'and this node treats a file that reaches it like a full disk'
    warnings.push(`the limit of a file's size is ${inMib(fileBytes)}, ${effect}. Remove it (ulimit -f, or LimitFSIZE)`)
  }
  if (memoryBytes < cacheBytes + OVERHEAD_BYTES) {
    const need = `under load this node can need ${inMib(cacheBytes + OVERHEAD_BYTES)}, and would be killed`
    warnings.push(`the limit of memory is ${inMib(memoryBytes)}, but ${need}. Raise it, or lower --cache-size`)
  }
  if (freeInodes < FREE_INODES_MIN) {
    const effect = 'and without any it counts as full'
    warnings.push(
      `the disk of the data directory has ${freeInodes} free inodes, ${effect}. Delete files, or enlarge it`,
    )
  }
  return warnings
}
