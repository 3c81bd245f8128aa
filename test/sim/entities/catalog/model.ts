/** The entity from which the catalog workload derives data, in each of its releases. */
import { entity, RejectedError } from '../../../../src/app/index.js'
import type { SeededRandom } from '../../../../src/testing/simulator/world/random.js'
import { ON_PURPOSE } from '../model.js'
import type { EntityPlan } from '../plan.js'

export const ITEM = 'item'
export const TENANTS = ['acme', 'bolt']
export const USERS = ['ann', 'bob', 'cy']
export const PRICES = 30

export interface Item {
  tenant: string
  price: number
  title: string
  bids: { user: string }[]
  note: string
  /** Added in version 2, whose migration and reducer both derive it from the price. */
  band?: number
}

export interface Release {
  readonly version: 1 | 2
}

export function newItem(): Item {
  return { tenant: 'acme', price: 0, title: '', bids: [], note: '' }
}

export function withBand(item: Item): Item {
  return { ...item, band: Math.floor(item.price / 10) }
}

export function randomEdit(random: SeededRandom, token: string): Partial<Item> {
  const edits: Partial<Item>[] = [
    { tenant: random.pick(TENANTS) },
    { price: random.below(PRICES) },
    { title: token },
    { bids: Array.from({ length: random.below(4) }, () => ({ user: random.pick(USERS) })) },
  ]
  return Object.assign({ note: token }, ...edits.filter(() => random.chance(0.4)))
}

/** `fails` decides whether a command throws after it has changed the state. */
export function itemEntity({ shards, retentionMs }: EntityPlan, { version }: Release, fails: () => boolean) {
  return entity(
    ITEM,
    {
      shards,
      retention: retentionMs,
      version,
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
      commands: {
        edit(ctx, token: string, edit: Partial<Item>) {
          ctx.emit('edited', edit)
          if (fails()) throw new Error(ON_PURPOSE)
          if (edit.price === 13) throw new RejectedError('UNLUCKY')
          return token
        },
        /** Creates the item without an event. */
        touch: (_, token: string) => token,
        remove(ctx, token: string) {
          ctx.delete()
          return token
        },
      },
    },
  )
}
