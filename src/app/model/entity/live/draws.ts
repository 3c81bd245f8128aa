/** Makes a synchronous call repeatable, although it uses `Math.random()`. */

/** During `call`, `Math.random()` returns the numbers of `draws` in order, and then new ones, which it appends there. */
export function withDraws<T>(draws: number[], call: () => T): T {
  const { random } = Math
  let next: number | null = 0
  // A library may keep this function beyond the call.
  Math.random = () => {
    if (next === null) return random()
    if (next === draws.length) draws.push(random())
    return draws[next++]!
  }
  try {
    return call()
  } finally {
    next = null
    Math.random = random
  }
}
