import { readdir, readFile, stat, statfs } from 'node:fs/promises'
import { availableParallelism, freemem, loadavg, release, totalmem } from 'node:os'
import { join, relative } from 'node:path'
import { packageVersion } from '../../src/common/process/package.js'
import { Certificates } from '../../src/common/security/certificates.js'
import { diskSpaceOf } from '../../src/store/storage/disk-space.js'

const FILES_MAX = 5_000

/** Describes this build of Holdfast, and the machine or container that it runs in. */
export function machineReport(env: Readonly<Record<string, string | undefined>>) {
  return {
    holdfast: packageVersion(),
    node: process.version,
    system: `${process.platform} ${release()} ${process.arch}`,
    cores: availableParallelism(),
    load: loadavg(),
    memoryBytes: Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY),
    freeMemoryBytes: freemem(),
    threadPoolSize: Number(env.UV_THREADPOOL_SIZE) || null,
    heapOptions: env.NODE_OPTIONS?.match(/--max-[a-z-]+=\d+/g) ?? [],
  }
}

export async function certificateReport(folder: string) {
  const { own, cas } = (await Certificates.open(folder)).current
  return {
    own: own && { kind: own.kind, names: own.certificate.subjectAltName, until: own.certificate.validTo },
    authoritiesUntil: cas.map(({ validTo }) => validTo),
  }
}

/** Lists the files of a data directory and the free space on its disk. It takes no lock, so the node may be running. */
export async function filesReport(directory: string) {
  const format = /^holdfast \d+/.exec(await readFile(join(directory, 'FORMAT'), 'utf8').catch(() => ''))?.[0] ?? null
  const { type } = await statfs(directory)
  const { capacityBytes, freeBytes } = await diskSpaceOf(directory)
  const entries = await readdir(directory, { recursive: true, withFileTypes: true })
  const paths = entries.filter((entry) => entry.isFile()).map(({ parentPath, name }) => join(parentPath, name))
  const files: Record<string, string> = {}
  for (const path of paths.sort().slice(0, FILES_MAX)) {
    // A running node may have deleted the file since it was listed.
    const found = await stat(path).catch(() => null)
    if (found !== null) files[relative(directory, path)] = `${found.size} bytes, ${found.mtime.toISOString()}`
  }
  const disk = { magic: `0x${type.toString(16)}`, bytes: capacityBytes, freeBytes }
  return { format, disk, fileCount: paths.length, files }
}

/** Returns the harmless fields of node.json. The file also holds the directory's token and the initial split keys. */
export async function identityReport(directory: string) {
  const text = await readFile(join(directory, 'node.json'), 'utf8')
  try {
    const { cluster, node, address, incarnations, rejoins } = JSON.parse(text) as Record<string, unknown[]>
    return { cluster, node, address, starts: incarnations!.length, rejoins: rejoins!.length }
  } catch {
    // The parser's own message would quote the file.
    throw new Error('node.json is corrupt')
  }
}
