// What the app and its visitors both need to know.

export const SHOW = 'gala'
export const SEATS = 6_000
/** The user who may read the books. */
export const ACCOUNTANT = 'accountant'

/** Stands in for a table of users. */
export const passwordOf = (user: string) => `the password of ${user}`

export interface OrderState {
  user: string
  seat: number
  status: 'held' | 'paying' | 'sold' | 'expired'
}

export interface OrderRow extends OrderState {
  id: string
}

/** The app's own account of the sale. */
export interface Books {
  readonly orders: OrderRow[]
  /** The orders for which the show keeps a seat. */
  readonly seated: readonly string[]
  /** The runs that are open or have failed. */
  readonly incompleteRuns: string[]
}
