import { createHash } from 'node:crypto'
import { vi } from 'vitest'
import type { Holdfast, TupleElement } from '../../src/client/index.js'
import { type SimulatedCluster, simulate } from '../../src/testing/index.js'

type Tuple = readonly TupleElement[]

/** Runs a test on a new simulated cluster. The frameworks read `Date.now`, so that follows the virtual clock. */
export function simulated<Args extends unknown[]>(body: (cluster: SimulatedCluster, ...args: Args) => Promise<void>) {
  return async (...args: Args): Promise<void> => {
    const cluster = simulate({ seed: 1, nodes: 3 })
    const realNow = Date.now
    Date.now = () => Math.floor(cluster.clock.nowMs())
    try {
      await cluster.run(() => body(cluster, ...args), { timeout: '1h' })
    } finally {
      Date.now = realNow
    }
  }
}

/** Crashes the busiest leader again and again while `work` runs, and returns its result. Each time, it is restarted. */
export async function whileLeadersCrash<T>(cluster: SimulatedCluster, work: () => Promise<T>) {
  let isDone = false
  let crashes = 0
  const crashRepeatedly = async (): Promise<void> => {
    // The delay varies, so that the crashes hit different steps of a call.
    for (await cluster.clock.sleep(20); !isDone; await cluster.clock.sleep(500 + 7 * crashes)) {
      const node = cluster.crash('leader')!
      crashes++
      await cluster.clock.sleep('2s')
      cluster.restart(node)
    }
  }
  const finished = work().finally(() => {
    isDone = true
  })
  const [result] = await Promise.all([finished, crashRepeatedly()])
  return { result, crashes }
}

/** Returns base64 text of this many bytes that never repeats itself, like an image. */
export function noise(bytes: number, seed: string | number = 0): string {
  return createHash('shake256', { outputLength: bytes }).update(String(seed)).digest('base64')
}

/** The size of all values under a prefix. */
export async function storedBytes(db: Holdfast, prefix: Tuple): Promise<number> {
  const entries = await Array.fromAsync(db.scan<Uint8Array>({ prefix, raw: true }))
  return entries.reduce((sum, { value }) => sum + value.length, 0)
}

/** Records the calls with which a session store could send a session's data. */
export function spyOnRewrites(db: Holdfast): () => number {
  const spies = [vi.spyOn(db, 'put'), vi.spyOn(db, 'batch'), vi.spyOn(db, 'transaction')]
  return () => {
    const calls = spies.reduce((sum, spy) => sum + spy.mock.calls.length, 0)
    for (const spy of spies) spy.mockRestore()
    return calls
  }
}

/** Strings that are special in other stores, or that the key of this one cannot hold. */
export const ODD_NAMES: [description: string, name: string][] = [
  ['separators and wildcards', 'a:b::*?[%_]/\\'],
  ['NUL characters', '\0'.repeat(512)],
  ['the name __proto__', '__proto__'],
  ['characters outside ASCII', 'größe 🙂'],
  ['10,000 characters', 'k'.repeat(10_000)],
]
