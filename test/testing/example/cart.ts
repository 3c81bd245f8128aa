import type { Holdfast } from 'holdfast'

export interface Cart {
  readonly items: Readonly<Record<string, number>>
}

/** An example service: shopping carts in Holdfast, updated in transactions. */
export class Carts {
  readonly #db: Holdfast

  constructor(db: Holdfast) {
    this.#db = db
  }

  async add(user: string, item: string, count: number): Promise<void> {
    await this.#db.transaction(
      async (tx) => {
        const items = (await tx.get<Cart>(['cart', user]))?.items ?? {}
        tx.put(['cart', user], { items: { ...items, [item]: (items[item] ?? 0) + count } })
      },
      { timeout: '60s' },
    )
  }

  async items(user: string): Promise<Cart['items']> {
    return (await this.#db.get<Cart>(['cart', user], { timeout: '60s' }))?.items ?? {}
  }
}
