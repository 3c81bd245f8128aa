import { ConditionFailedError, type Holdfast } from 'holdfast'

export interface Cart {
  readonly items: Readonly<Record<string, number>>
}

/** An example service: shopping carts in Holdfast, updated with optimistic concurrency control. */
export class Carts {
  readonly #db: Holdfast

  constructor(db: Holdfast) {
    this.#db = db
  }

  async add(user: string, item: string, count: number): Promise<void> {
    for (;;) {
      const entry = await this.#db.getEntry<Cart>(['cart', user])
      const items = entry?.value.items ?? {}
      const cart: Cart = { items: { ...items, [item]: (items[item] ?? 0) + count } }
      const condition = entry === undefined ? { ifAbsent: true as const } : { ifVersion: entry.version }
      try {
        await this.#db.put(['cart', user], cart, { ...condition, timeout: '60s' })
        return
      } catch (error) {
        if (!(error instanceof ConditionFailedError)) throw error
      }
    }
  }

  async items(user: string): Promise<Cart['items']> {
    return (await this.#db.get<Cart>(['cart', user], { timeout: '60s' }))?.items ?? {}
  }
}
