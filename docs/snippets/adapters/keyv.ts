// A cache of rendered pages that all web servers share.
import { createCache } from 'cache-manager'
import type { Holdfast } from 'holdfast'
import { KeyvHoldfast } from 'holdfast/keyv'
import { Keyv } from 'keyv'

export function cachePages(db: Holdfast, render: (path: string) => Promise<string>) {
  const pages = new Keyv({ store: new KeyvHoldfast(db), namespace: 'pages' })
  const cache = createCache({ stores: [pages], ttl: 60_000 }) // cache-manager takes milliseconds
  return (path: string) => cache.wrap(path, () => render(path))
}
