import { spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { Transform } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { fileURLToPath } from 'node:url'

const holdfast = fileURLToPath(new URL('../../holdfast/main.js', import.meta.url))

interface Cluster {
  readonly endpoints: readonly string[]
}

export function endpoints(cluster: Cluster): string[] {
  return ['--endpoint', cluster.endpoints.join(',')]
}

interface Exported {
  readonly rows: number
  readonly sha256: string
}

export async function exportInto(ranges: number, from: Cluster, to: Cluster): Promise<Exported> {
  const reader = spawn(process.execPath, [holdfast, 'export', ...endpoints(from)], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const writer = spawn(process.execPath, [holdfast, 'import', '--presplit', String(ranges), ...endpoints(to)], {
    stdio: ['pipe', 'inherit', 'inherit'],
  })
  const ends = [once(reader, 'close'), once(writer, 'close')] as const
  const { through, result } = hashing()
  await pipeline(reader.stdout, through, writer.stdin)
  for (const end of ends) if ((await end)[0] !== 0) throw new Error('export | import failed')
  return result()
}

export async function hashOfExport(from: Cluster): Promise<Exported> {
  const reader = spawn(process.execPath, [holdfast, 'export', ...endpoints(from)], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const end = once(reader, 'close')
  const { through, result } = hashing()
  await pipeline(reader.stdout, through.resume())
  if ((await end)[0] !== 0) throw new Error('export failed')
  return result()
}

/** Passes everything through, and counts the lines and computes the hash. */
function hashing() {
  const hash = createHash('sha256')
  let rows = 0
  const through = new Transform({
    transform(chunk: Buffer, _encoding, done) {
      hash.update(chunk)
      for (let at = chunk.indexOf(10); at !== -1; at = chunk.indexOf(10, at + 1)) rows++
      done(null, chunk)
    },
  })
  return { through, result: (): Exported => ({ rows, sha256: hash.digest('hex') }) }
}
