/** A transaction on integer registers, as its client saw it. Null stands for a key that does not exist. */
export interface RegisterTransaction {
  readonly invoke: number
  /** Infinity if the outcome is unknown: the transaction may take effect at any later time, or never. */
  readonly complete: number
  /** What it read before its writes. */
  readonly reads: readonly { readonly key: number; readonly value: number | null }[]
  readonly writes: readonly RegisterWrite[]
}

export type RegisterWrite = { readonly key: number } & ({ readonly value: number | null } | { readonly by: number })

type Registers = readonly (number | null)[]

/**
 * Searches for a serial order that explains all reads and respects real time. It uses no versions, so it does not rely
 * on anything that the store claims. The cost is exponential in the number of concurrent writes: keep histories short.
 */
export function isStrictlySerializable(history: readonly RegisterTransaction[]): boolean {
  const visited = new Set<string>()
  const search = (remaining: readonly number[], registers: Registers): boolean => {
    const firstComplete = Math.min(...remaining.map((index) => history[index]!.complete))
    if (firstComplete === Number.POSITIVE_INFINITY) return true
    const state = `${remaining}|${registers}`
    if (visited.has(state)) return false
    visited.add(state)
    const candidates = remaining.filter((index) => {
      const { invoke, reads } = history[index]!
      return invoke <= firstComplete && reads.every(({ key, value }) => (registers[key] ?? null) === value)
    })
    // Placing a read-only transaction as early as possible never rules out an order.
    const readOnly = candidates.find((index) => history[index]!.writes.length === 0)
    return (readOnly === undefined ? candidates : [readOnly]).some((next) =>
      search(
        remaining.filter((index) => index !== next),
        applyWrites(registers, history[next]!.writes),
      ),
    )
  }
  // Trying transactions in the order of their completion usually succeeds without backtracking.
  return search(
    [...history.keys()].sort((a, b) => history[a]!.complete - history[b]!.complete || 0),
    [],
  )
}

function applyWrites(registers: Registers, writes: readonly RegisterWrite[]): Registers {
  const next = [...registers]
  for (const write of writes) next[write.key] = 'by' in write ? (next[write.key] ?? 0) + write.by : write.value
  return next
}
