/** The entity from which the catalog workload derives data, in each of its releases. */
import { type App, entity, RejectedError } from '../../../../src/app/index.js'
import type { SeededRandom } from '../../../../src/testing/simulator/world/random.js'
import { ON_PURPOSE } from '../model.js'
import type { EntityPlan } from '../plan.js'

export const ITEM = 'item'
export const ITEMS = 12
const TENANTS = ['acme', 'bolt']
const USERS = ['ann', 'bob', 'cy']
const PRICES = 30

export interface Item {
  tenant: string | null
  price: number
  title: string
  bids: { user: string | object }[]
  note: string
  /** Added in version 2, whose migration and reducer both derive it from the price. */
  band?: number
}

export interface Index {
  readonly name: string
  readonly on: readonly string[]
  readonly include: readonly string[]
}

export interface Release {
  readonly version: 1 | 2
  readonly indexes: readonly Index[]
}

export function newItem(): Item {
  return { tenant: 'acme', price: 0, title: '', bids: [], note: '' }
}

export function withBand(item: Item): Item {
  return { ...item, band: Math.floor(item.price / 10) }
}

/** Half of the items stay quiet after their creation, so that only a build can index them. */
export function randomItem(random: SeededRandom): { type: string; id: string } {
  return { type: ITEM, id: String(2 * random.below(random.pick([2, ITEMS / 2]))) }
}

/** Returns a value for each field of an index. */
export function randomValues(random: SeededRandom, { on }: Index): (string | number)[] {
  const price = random.below(PRICES)
  const values = { tenant: random.pick(TENANTS), 'bids.user': random.pick(USERS), price, band: Math.floor(price / 10) }
  return on.map((field) => values[field as keyof typeof values])
}

/** Returns an untyped handle for exactly this declaration. A name alone would stand for that of the current release. */
export function indexHandle(app: App, index: Index) {
  const declaring = itemEntity({ shards: 1, retentionMs: 1_000 }, { version: 2, indexes: [index] }, () => false)
  return app.index(declaring as unknown as string, index.name)
}

export function randomEdit(random: SeededRandom, token: string): Partial<Item> {
  const edits: Partial<Item>[] = [
    { tenant: random.pick([...TENANTS, ...TENANTS, null]) },
    { price: random.below(PRICES) },
    { title: token },
    { bids: Array.from({ length: random.below(4) }, () => ({ user: random.pick(USERS) })) },
  ]
  return Object.assign({ note: token }, ...edits.filter(() => random.chance(0.4)))
}

/** `fails` decides whether a command throws after it has changed the state. */
export function itemEntity(
  { shards, retentionMs }: Pick<EntityPlan, 'shards' | 'retentionMs'>,
  { version, indexes }: Release,
  fails: () => boolean,
) {
  return entity(
    ITEM,
    {
      shards,
      retention: retentionMs,
      version,
      indexes: Object.fromEntries(indexes.map(({ name, ...fields }) => [name, fields])) as Record<never, never>,
      migrations: version === 1 ? {} : { 1: withBand },
      initialState: () => (version === 1 ? newItem() : withBand(newItem())),
      events: {
        edited(state: Item, edit: Partial<Item>) {
          Object.assign(state, edit)
          if (version === 2) state.band = Math.floor(state.price / 10)
        },
      },
    },
    {
      createdBy: 'any',
      commands: {
        edit(ctx, token: number, edit: Partial<Item>) {
          ctx.emit('edited', edit)
          if (fails()) throw new Error(ON_PURPOSE)
          if (edit.price === 13) throw new RejectedError('UNLUCKY')
          return token
        },
        /** Creates the item without an event. */
        touch: (_, token: number) => token,
        remove(ctx, token: number) {
          ctx.delete()
          return token
        },
      },
    },
  )
}
