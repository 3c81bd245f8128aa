import { defineApp, fn, schedule } from 'holdfast/app'

/** Counts the primes up to a limit with the sieve of Eratosthenes. */
export const primes = fn('primes', { isolated: true, timeout: '1m', memoryMb: 1024 }, (_, limit: number) => {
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

export const nightly = schedule('nightly', { cron: '30 2 * * *', timeZone: 'Europe/Berlin', input: 1_000_000 }, primes)

export default defineApp({ maxHosts: 4, idleTimeout: '10s' })
