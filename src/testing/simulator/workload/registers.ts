import type { Key } from '../../../common/base/ids.js'
import { KEYSPACES, storedKey } from '../../../common/base/keyspace.js'

/**
 * Default number of registers in a simulation's workload. As in Jepsen, a register is a single key that clients read,
 * write and compare-and-swap.
 */
export const REGISTERS = 16

/** Returns the name of the register with this zero-based index. Names are zero-padded so that they sort by index. */
export function registerAt(index: number, count = REGISTERS): string {
  return String(index).padStart(Math.max(2, String(count - 1).length), '0')
}

/** Names of registers, and of pairs whose keys are always written together: the pair `05` has the keys `05/a` and `05/b`. */
export interface WorkloadKeys {
  readonly registers: readonly string[]
  readonly pairs: readonly string[]
}

export function workloadKeys(count: number): WorkloadKeys {
  const registers = Array.from({ length: count }, (_, index) => registerAt(index, count))
  return { registers, pairs: registers.filter((_, index) => index % 4 === 1) }
}

/** All keys that a workload writes. */
export function allKeyNames({ registers, pairs }: WorkloadKeys): string[] {
  return [...registers, ...pairs.flatMap(keysOfPair)]
}

/** The two keys of a pair. */
export function keysOfPair(pair: string): [string, string] {
  return [`${pair}/a`, `${pair}/b`]
}

export function rawKey(name: string): Key {
  return storedKey(KEYSPACES.raw, name)
}
