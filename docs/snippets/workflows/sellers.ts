import { graph, NonRetryableError, SkipBranch, task } from 'holdfast/app'

interface Seller {
  name: string
  email: string
}

export const fetchSeller = task('fetch-seller', { timeout: '5s' }, (_, name: string): Seller => {
  return { name, email: `${name}@example.com` }
})

export const makeContract = task('make-contract', (_, seller: Seller, clause: string | undefined) => {
  return `contract with ${seller.name}, ${clause ?? 'usual terms'}`
})

export const approve = task('approve', (_, verdict: { ok: boolean }, contract: string) => {
  if (!verdict.ok) throw new SkipBranch() // also skips the steps that require this result
  return `signed ${contract}`
})

export const notify = task('notify', { concurrencyPerHost: 10 }, (_, seller: Seller, signed: string | undefined) => {
  if (seller.email.includes(' ')) throw new NonRetryableError(`invalid email address: ${seller.email}`)
  return `to ${seller.email}: ${signed ?? 'sorry'}`
})

export const verifySeller = graph('verify-seller', { retention: '30d' }, (w, name: string) => {
  const seller = w.run(fetchSeller, name)
  const verdict = w.waitForSignal<{ ok: boolean }>('verdict', { timeout: '3d' }) // skipped after 3 days
  const contract = w.run(makeContract, seller, w.restartInput<string>('clause')) // the clause can be set later
  const signed = w.run(approve, verdict, contract)
  return w.run(notify, seller, w.optional(signed)) // runs even if approve was skipped
})
