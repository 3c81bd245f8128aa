/** Returns a generator of random numbers in [0, 1). The same seed gives the same sequence on every machine. */
export function seeded(seed: number): () => number {
  let state = seed >>> 0
  const next = (): number => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    return state / 2 ** 32
  }
  // The first numbers of similar seeds are similar, so they are skipped.
  for (let index = 0; index < 8; index++) next()
  return next
}

export function between(random: () => number, { from, to }: { from: number; to: number }): number {
  return from + random() * (to - from)
}

export function pick<T>(random: () => number, list: readonly T[]): T {
  return list[Math.floor(random() * list.length)]!
}

export function shuffled<T>(random: () => number, list: readonly T[]): T[] {
  return list
    .map((item) => ({ item, order: random() }))
    .sort((a, b) => a.order - b.order)
    .map(({ item }) => item)
}
