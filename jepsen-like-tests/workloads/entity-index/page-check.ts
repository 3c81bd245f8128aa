import type { Operation } from '../../../test/histories/linearizability.js'
import type { Row } from './model.js'

/** A call that sets an item, with the times of the history. */
export type Move = Row & Pick<Operation, 'invoke' | 'complete' | 'status'>

/** Checks that pages are snapshots. Whether they are recent and complete follows from linearizability. */
export class PageCheck {
  /** By value: its move, and a time by which the item had certainly been moved again. */
  readonly #values = new Map<string, { readonly move: Move; readonly replacedBy: number }>()

  /** `moves` must be in the order of their completion. */
  constructor(moves: readonly Move[]) {
    for (const [at, move] of moves.entries()) this.#values.set(move.value, { move, replacedBy: replacedBy(moves, at) })
  }

  /** Returns what is wrong with a page, or null. */
  problemOf(rows: readonly Row[]): string | null {
    if (new Set(rows.map(({ id }) => id)).size < rows.length) return 'lists an item twice'
    if (rows.some(({ rank }, at) => rank < (rows[at - 1]?.rank ?? 0))) return 'is out of order'
    const shown = rows.flatMap(({ id, rank, value }) => {
      const known = this.#values.get(value)
      return known?.move.id === id && known.move.rank === rank ? [known] : []
    })
    if (shown.length < rows.length) return 'has a row that was never written'
    const newest = Math.max(...shown.map(({ move }) => move.invoke))
    return shown.some((each) => each.replacedBy < newest) ? 'has values that never existed together' : null
  }
}

function replacedBy(moves: readonly Move[], position: number): number {
  const move = moves[position]!
  // A call with an unknown outcome may take effect at any later time.
  if (move.status !== 'ok') return Number.POSITIVE_INFINITY
  for (let at = position + 1; at < moves.length; at++) {
    const { id, status, invoke, complete } = moves[at]!
    if (id === move.id && status === 'ok' && invoke > move.complete) return complete
  }
  return Number.POSITIVE_INFINITY
}
