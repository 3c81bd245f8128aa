// API keys. There is no sign-up, because whoever has an account can make this service send requests.
import { hash } from 'node:crypto'

/** True only under `holdfast dev`. */
export const isDevelopment = process.env.NODE_ENV === 'development'

/** API_KEYS has the form `acme=KEY,globex=KEY`. Keys are looked up by their hashes, so timing reveals nothing of them. */
const accounts = new Map<string, string>()
for (const entry of process.env.API_KEYS?.split(',') ?? []) {
  const [, account, key] = /^([\w-]+)=(\S{32,})$/.exec(entry.trim()) ?? []
  if (!account || !key)
    throw new Error('each entry of API_KEYS must be ACCOUNT=KEY, with a key of at least 32 characters')
  accounts.set(hash('sha256', key), account)
}

/** Returns the caller's account, or null for a stranger. While you develop without keys, everybody is acme. */
export function authenticate({ headers }: Request): string | null {
  if (isDevelopment && accounts.size === 0) return 'acme'
  const key = headers.get('authorization')?.replace(/^Bearer /, '') ?? ''
  return accounts.get(hash('sha256', key)) ?? null
}
