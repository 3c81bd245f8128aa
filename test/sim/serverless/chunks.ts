/** The files of simulated releases. A chunk's name serves as its hash and as its content. */

import { deployKeys } from '../../../src/common/base/app-keys.js'
import type { Chunk, DeployContext } from '../../../src/platform/deploy/types.js'

/** Each program shares one chunk with all others, one with its predecessor, and one with its successor. */
export function chunkNames(code: Uint8Array): string[] {
  const number = Number(/\d+/.exec(Buffer.from(code).toString()))
  return ['shared', `chunk ${number}`, `chunk ${number + 1}`]
}

export function chunksNamed(names: readonly string[]): Map<string, Chunk> {
  return new Map(names.map((name) => [name, { bytes: name.length, read: async () => Buffer.from(name) }]))
}

/** Lists the names of all stored chunks in order, once for each copy. */
export async function storedChunks({ db, app }: DeployContext): Promise<string[]> {
  const names: string[] = []
  for await (const { key } of db.scan({ start: deployKeys.code(app, 0), end: deployKeys.code(app, 1e9) })) {
    const [[, , , , name]] = key as [string[]]
    if (name !== undefined) names.push(name)
  }
  return names.sort()
}
