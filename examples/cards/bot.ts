import { HoldfastError } from 'holdfast'
import { type App, type Immutable, RejectedError } from 'holdfast/app'
import { strengthOf } from './cards.js'
import { SEATS, Table, type TableState } from './table.js'
import { Wallet } from './wallet.js'

const BUY_IN = 200

export interface Bot {
  readonly name: string
  readonly table: string
  readonly signal: AbortSignal
  /** Waits before a move. */
  think(round: number): Promise<unknown>
  /** Called for each bet that was acknowledged. */
  onBet?(bet: { player: string; amount: number; round: number; pot: number }): void
}

/** Plays until the signal aborts. A bot that has lost everything comes back under a new name, with a new wallet. */
export async function play(app: App, bot: Bot): Promise<void> {
  for (let life = 1; !bot.signal.aborted; life++) {
    await playUntilBroke(app, life === 1 ? bot : { ...bot, name: `${bot.name} ${life}` })
  }
}

/** A bot uses the same view as a human player. Its watch and its calls follow the table when it moves between hosts. */
async function playUntilBroke(app: App, bot: Bot): Promise<void> {
  const { name, signal } = bot
  const table = app.entity(Table, bot.table).as(name)
  const wallet = app.entity(Wallet, name).as(name)
  // Act only once per situation. Several updates can show the same one, as when someone sits down during our turn.
  let lastSituation = ''
  const isNew = (situation: string) => {
    const before = lastSituation
    lastSituation = situation
    return situation !== before
  }
  for await (const { value: view } of table.watch('seat', { signal })) {
    const seat = view.seats.find(({ player }) => player === name)
    if (seat === undefined) {
      if (view.seats.length === SEATS || !isNew(`sit ${view.round}`)) continue
      if (!(await isAccepted(app, wallet, (once) => once.buyIn(bot.table, BUY_IN)))) return
    } else if (view.turn?.player === name && isNew(`move ${view.round} ${view.pot} ${view.turn.untilMs}`)) {
      await bot.think(view.round)
      const move = choose(view, seat)
      await isAccepted(app, table, async (once) => {
        if (typeof move !== 'number') return once[move]()
        const reply = await once.bet(move)
        bot.onBet?.({ player: name, amount: move, ...reply })
      })
    } else if (view.turn === null && Math.abs(seat.chips - BUY_IN) > BUY_IN / 3 && isNew(`leave ${view.round}`)) {
      await isAccepted(app, table, (once) => once.leave())
    }
  }
}

/** Chooses a move. The stronger the hand, the longer the bot stays in. */
function choose({ seats, pot, stake }: Immutable<TableState>, { chips, hand }: (typeof seats)[number]) {
  const strength = strengthOf(hand!)
  if (chips < stake) return 'fold'
  if (pot < 60 * strength) return strength > 1 && chips > 8 * stake ? 2 * stake : stake
  return strength > 0.6 && seats.filter((seat) => seat.hand !== null).length === 2 ? 'show' : 'fold'
}

/** Retries a call until its outcome is known. All attempts share an idempotency key, so the command runs only once. */
async function isAccepted<H>(
  app: App,
  handle: { withOptions(options: { idempotencyKey: string }): H },
  call: (once: H) => Promise<unknown>,
): Promise<boolean> {
  const once = handle.withOptions({ idempotencyKey: app.idempotencyKey() })
  for (;;) {
    try {
      await call(once)
      return true
    } catch (error) {
      if (error instanceof RejectedError) return false
      const isRetryable =
        error instanceof HoldfastError && ['OUTCOME_UNKNOWN', 'UNAVAILABLE', 'DEADLINE_EXCEEDED'].includes(error.code)
      if (!isRetryable) throw error
    }
  }
}
