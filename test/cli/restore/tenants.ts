/** A shop with every kind of data for each tenant. */
import { createHash } from 'node:crypto'
import { type App, entity } from '../../../src/app/index.js'
import type { Holdfast } from '../../../src/client/index.js'
import { table } from '../../../src/client/tables/index.js'

export interface Shop {
  readonly db: Holdfast
  readonly app: App
}

export const users = table<{ tenant: string; id: number; email: string; joined: Date }>()('users', {
  key: ['tenant', 'id'],
  indexes: { byEmail: { on: ['email'], unique: true }, byJoined: { on: ['tenant', 'joined'] } },
})

export const Cart = entity(
  'cart',
  {
    shards: 4,
    initialState: () => ({ items: new Map<string, number>() }),
    events: { added: (s, item: string) => void s.items.set(item, (s.items.get(item) ?? 0) + 1) },
  },
  { commands: { add: (ctx, item: string) => ctx.emit('added', item) }, views: { items: (s) => [...s.items] } },
)

const NAMES = ['ann', 'bob', 'zoë']
const CATALOG = 'tea, 4.20 EUR\n'.repeat(50_000)

export function userOf(tenant: string, id: number) {
  return { tenant, id, email: `${NAMES[id]}@${tenant}.example`, joined: new Date(Date.UTC(2026, id)) }
}

export async function addTenant({ db, app }: Shop, tenant: string): Promise<void> {
  await db.put(['settings', tenant, 'currency'], 'EUR', { codec: 'json' })
  await db.bucket(['files']).put(`${tenant}/catalog.csv`, CATALOG)
  await db.bucket(['files']).put(`${tenant}/motto.txt`, 'Always fresh')
  for (const [id, name] of NAMES.entries()) {
    await users.in(db).insert(userOf(tenant, id))
    await Promise.all(['tea', 'tea', 'jam'].map((item) => app.entity(Cart, `${tenant}:${name}`).add(item)))
  }
}

/** The bad script. */
export async function deleteTenant({ db, app }: Shop, tenant: string): Promise<void> {
  await db.deleteRange({ prefix: ['settings', tenant] })
  const files = db.bucket(['files'])
  for await (const { key } of files.scan({ prefix: `${tenant}/`, keysOnly: true })) await files.delete(key)
  await files.sweep()
  for (const [id, name] of NAMES.entries()) {
    await users.in(db).delete([tenant, id])
    await app.deleteEntity(Cart, `${tenant}:${name}`)
  }
}

/** Reads a tenant's data as its application does, and the rows through each index. */
export async function readTenant({ db, app }: Shop, tenant: string) {
  const files: string[] = []
  for await (const { value } of db.bucket(['files']).scan<string>({ prefix: `${tenant}/` })) files.push(digestOf(value))
  const { byEmail, byJoined } = users.in(db).index
  return {
    currency: await db.get(['settings', tenant, 'currency']),
    files,
    byEmail: await Promise.all(NAMES.map((_, id) => byEmail.get([userOf(tenant, id).email]))),
    byJoined: (await byJoined.scanPage({ prefix: [tenant] })).rows,
    carts: await Promise.all(NAMES.map((name) => app.entity(Cart, `${tenant}:${name}`).query('items'))),
  }
}

/** What `readTenant` returns after `addTenant`. */
export function intact(tenant: string) {
  const rows = NAMES.map((_, id) => userOf(tenant, id))
  const carts = NAMES.map(() => Object.entries({ tea: 2, jam: 1 }))
  return { currency: 'EUR', files: [CATALOG, 'Always fresh'].map(digestOf), byEmail: rows, byJoined: rows, carts }
}

function digestOf(text: string): string {
  return createHash('sha256').update(text).digest('hex')
}
