import type { Holdfast } from 'holdfast'
import { checkApp } from 'holdfast/app'
import { Table, type TableState } from './table.js'
import { FIRST_CHIPS, Wallet } from './wallet.js'

/**
 * Checks that the chips in wallets, on tables and in messages add up to the chips that were issued. This works while
 * the game runs, because `check` reads all entities from one snapshot.
 */
export async function audit(db: Holdfast) {
  const chips = { issued: 0, wallets: 0, tables: 0, messages: 0 }
  const sent = new Map<string, number>()
  const accepted = new Set<string>()
  const { problems, warnings, commits } = await checkApp(db, 'cards', {
    entities: [Table, Wallet],
    onEntity({ type, state, messages, calls, rejected }) {
      if (type === 'wallet') {
        chips.issued += FIRST_CHIPS
        chips.wallets += (state as { chips: number }).chips
      } else if (type === 'table') {
        const { seats, pot } = state as TableState
        chips.tables += seats.reduce((sum, seat) => sum + seat.chips, pot)
      }
      for (const { id, args } of messages) sent.set(id, args.at(-1) as number)
      for (const id of calls.keys()) if (!rejected.has(id)) accepted.add(id)
    },
  })
  // A sender keeps a message until the receiver has replied. Do not count its chips again if it was accepted.
  for (const [id, amount] of sent) if (!accepted.has(id)) chips.messages += amount
  if (chips.wallets + chips.tables + chips.messages !== chips.issued) {
    problems.push(`the chips don't add up: ${JSON.stringify(chips)}`)
  }
  return { chips, commits, problems: [...problems, ...warnings] }
}
