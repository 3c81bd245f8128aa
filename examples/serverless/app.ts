import { defineApp, fn } from 'holdfast/app'

/** Counts the primes up to a limit with the sieve of Eratosthenes. */
export const primes = fn('primes', { timeout: '1m' }, (_, limit: number) => {
  const isComposite = new Uint8Array(limit + 1)
  let count = 0
  for (let n = 2; n <= limit; n++) {
    if (isComposite[n]) continue
    count++
    for (let multiple = n * n; multiple <= limit; multiple += n) isComposite[multiple] = 1
  }
  console.log(`there are ${count} primes up to ${limit}`)
  return count
})

export default defineApp({ maxHosts: 4, idleTimeout: '10s' })
