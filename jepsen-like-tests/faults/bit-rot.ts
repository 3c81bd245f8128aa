import { open, readdir, readFile, stat, truncate } from 'node:fs/promises'
import { join } from 'node:path'

/** Every kind of file that a node may create, by its path in the data directory. */
const FILE_KINDS: readonly { readonly kind: string; readonly pattern: RegExp }[] = [
  { kind: 'FORMAT', pattern: /^FORMAT$/ },
  { kind: 'LOCK', pattern: /^LOCK$/ },
  { kind: 'lock MANIFEST', pattern: /^lock\.db\/MANIFEST-\d+$/ },
  { kind: 'lock CURRENT', pattern: /^lock\.db\/CURRENT$/ },
  { kind: 'lock log', pattern: /^lock\.db\/\d+\.log$/ },
  { kind: 'shutdown marker', pattern: /^CLEAN$/ },
  { kind: 'node.json', pattern: /^node\.json$/ },
  { kind: 'peers.json', pattern: /^peers\.json$/ },
  { kind: 'WAL segment', pattern: /^wal\/\d+\.seg$/ },
  { kind: 'state table', pattern: /^state\/\d+\.(ldb|sst)$/ },
  { kind: 'state log', pattern: /^state\/\d+\.log$/ },
  { kind: 'state MANIFEST', pattern: /^state\/MANIFEST-\d+$/ },
  { kind: 'state CURRENT', pattern: /^state\/CURRENT$/ },
  { kind: 'corruption record', pattern: /^state\/CORRUPTION\.json$/ },
  { kind: 'purge record', pattern: /^state\/purge\.json$/ },
  { kind: 'LevelDB info log', pattern: /^(state|lock\.db)\/LOG(\.old)?$/ },
  { kind: 'LevelDB lock', pattern: /^(state|lock\.db)\/LOCK$/ },
  // Left by a process that was killed before it could rename the file.
  { kind: 'temporary file', pattern: /\.(tmp|dbtmp|new)$/ },
]

/** Files moved aside by `holdfast node rejoin`, or by a node that has lost its state. They are not read again. */
export const MOVED_ASIDE = /^(aside-\d+|state\.corrupt|state\.lost(-\d+)?)(\/|$)/

export interface NodeFile {
  /** Path in the data directory. */
  readonly path: string
  readonly kind: string
  readonly bytes: number
}

/** Lists a node's files, largest first. Throws on an unknown kind of file, so that no new kind goes untested. */
export async function listNodeFiles(directory: string): Promise<NodeFile[]> {
  const entries = await readdir(directory, { recursive: true, withFileTypes: true })
  const files: NodeFile[] = []
  for (const entry of entries) {
    if (!entry.isFile()) continue
    const path = join(entry.parentPath, entry.name).slice(directory.length + 1)
    if (MOVED_ASIDE.test(path)) continue
    const kind = FILE_KINDS.find(({ pattern }) => pattern.test(path))?.kind
    if (kind === undefined) throw new Error(`${path} is an unknown kind of file: add it to FILE_KINDS in bit-rot.ts`)
    files.push({ path, kind, bytes: (await stat(join(directory, path))).size })
  }
  return files.sort((a, b) => b.bytes - a.bytes || (a.path < b.path ? -1 : 1))
}

/** Returns the largest non-empty file of each kind. `files` must be sorted largest first. */
export function largestOfKind(files: readonly NodeFile[]): NodeFile[] {
  const kinds = new Map<string, NodeFile>()
  for (const file of files) if (file.bytes > 0 && !kinds.has(file.kind)) kinds.set(file.kind, file)
  return [...kinds.values()]
}

export const CORRUPTION_MODES = ['head', 'middle', 'tail', 'truncate'] as const
/**
 * How to corrupt a file. 'head', 'middle' and 'tail' flip a bit there, 'truncate' removes the second half, and 'sector'
 * zeroes a sector in the middle.
 */
export type CorruptionMode = (typeof CORRUPTION_MODES)[number] | 'sector'
const SECTOR_BYTES = 4096

/** Corrupts one file, and returns a description of the change. */
export async function corruptFile(directory: string, { path, bytes }: NodeFile, mode: CorruptionMode): Promise<string> {
  const file = join(directory, path)
  const written = lastByteWritten(await readFile(file)) + 1
  if (mode === 'truncate') {
    await truncate(file, written >> 1)
    return `${path} truncated to ${written >> 1} of ${written} written bytes`
  }
  if (mode === 'sector') {
    const from = (written >> 1) - ((written >> 1) % SECTOR_BYTES)
    await overwrite(file, from, Buffer.alloc(Math.min(SECTOR_BYTES, written - from)))
    return `${path} zeros from ${from}`
  }
  const offset = { head: 0, middle: written >> 1, tail: written - 1 }[mode]
  await flipBit(file, offset)
  return `${path} byte ${offset} of ${bytes}`
}

/** Flips a bit inside `needle` in the first file of this kind that contains it. Returns null if no file does. */
export async function corruptContent(directory: string, kind: string, needle: string): Promise<string | null> {
  for (const { path } of (await listNodeFiles(directory)).filter((file) => file.kind === kind)) {
    const offset = (await readFile(join(directory, path))).indexOf(needle, 0, 'latin1')
    if (offset === -1) continue
    await flipBit(join(directory, path), offset + (needle.length >> 1))
    return `${path} byte ${offset + (needle.length >> 1)}`
  }
  return null
}

/** The offset of the last non-zero byte. WAL segments are preallocated with zeros, so their size says nothing. */
function lastByteWritten(bytes: Buffer): number {
  for (let offset = bytes.length - 1; offset > 0; offset--) if (bytes[offset] !== 0) return offset
  return bytes.length - 1
}

/** With this bit flipped, a digit usually stays a digit and a letter a letter, which is the worst case for a text file. */
const BIT = 0x02

async function flipBit(path: string, offset: number): Promise<void> {
  const bytes = await readFile(path)
  await overwrite(path, offset, Buffer.of(bytes[offset]! ^ BIT))
}

async function overwrite(path: string, offset: number, bytes: Buffer): Promise<void> {
  const file = await open(path, 'r+')
  try {
    await file.write(bytes, 0, bytes.length, offset)
    await file.sync()
  } finally {
    await file.close()
  }
}
