import { createHash } from 'node:crypto'
import type { Holdfast, TupleElement } from '../../../src/client/index.js'
import { type SimulatedCluster, simulate } from '../../../src/testing/simulate.js'

export const MiB = 1024 * 1024

export function simulated(body: (cluster: SimulatedCluster) => Promise<void>): () => Promise<void> {
  return () => {
    const cluster = simulate({ seed: 'buckets', nodes: 1 })
    return cluster.run(() => body(cluster), { timeout: '2h' })
  }
}

export const bytesOf = (length: number, text = 'abcdefg') => Buffer.alloc(length, text)
export const digest = (bytes: unknown) =>
  createHash('sha1')
    .update(bytes as Uint8Array)
    .digest('hex')

/** The kinds of rows that the bucket `['b']` has, apart from the mark of a recent sweep. */
export async function rowKinds(db: Holdfast): Promise<unknown[]> {
  const rows = await Array.fromAsync(db.scan({ prefix: ['b'], keysOnly: true }))
  return [...new Set(rows.map(({ key }) => (key as TupleElement[])[1]))].filter((kind) => kind !== 'sweeper')
}
