import { entity } from '../../../src/app/index.js'

export const APP = 'entity-index'
export const SHARDS = 4
export const RANKS = 100

const byRank = { on: ['rank'], include: ['value'] } as const
const byRankAndValue = { on: ['rank', 'value'] } as const

/** Deploying these in a cycle adds, changes and removes indexes, and rolls back. All list the same rows by rank. */
export const RELEASES = [
  { first: byRank },
  { first: byRank, second: byRank },
  { first: byRankAndValue, second: byRank },
  { first: byRank, second: byRank },
  { second: byRank },
  { second: byRankAndValue },
].map((indexes) => ({ names: Object.keys(indexes), Item: itemEntity(indexes) }))

export interface Row {
  readonly id: string
  readonly rank: number
  readonly value: string
}

function itemEntity(indexes: object) {
  return entity(
    'item',
    {
      shards: SHARDS,
      // The indexes differ in their names and keys, but not in the type of their rows.
      indexes: indexes as Record<string, typeof byRank>,
      initialState: () => ({ rank: 0, value: '' }),
      events: {
        moved(state, to: Omit<Row, 'id'>) {
          Object.assign(state, to)
        },
      },
    },
    {
      createdBy: 'any',
      commands: {
        move: (ctx, to: Omit<Row, 'id'>) => ctx.emit('moved', to),
        remove: (ctx) => ctx.delete(),
      },
    },
  )
}
