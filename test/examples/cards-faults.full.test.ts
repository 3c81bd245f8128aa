import { expect, it, onTestFinished, vi } from 'vitest'
import { Ledger } from '../../bench/lib/game/ledger.js'
import { Referee } from '../../bench/lib/game/referee.js'
import { audit } from '../../examples/cards/audit.js'
import { type Bot, play } from '../../examples/cards/bot.js'
import { BREAK_MS, Table } from '../../examples/cards/table.js'
import { Wallet } from '../../examples/cards/wallet.js'
import type { Holdfast } from '../../src/client/index.js'
import { SeededRandom, simulate } from '../../src/testing/index.js'

const modules = [Table, Wallet]

/** Builds a ledger from a scan. Commit rows are immutable, so the scan is equivalent to a change feed. */
async function ledgerOf(db: Holdfast): Promise<Ledger> {
  const changes = []
  for await (const entry of db.scan({ keyType: 'tuple', includeInternal: true }))
    changes.push({ ...entry, deleted: false as const })
  const ledger = new Ledger()
  ledger.apply(changes)
  return ledger
}

it('bots lose no chip and no bet while nodes and hosts fail', async () => {
  const seed = 2
  const shuffle = new SeededRandom(seed)
  const random = vi.spyOn(Math, 'random').mockImplementation(() => shuffle.next())
  onTestFinished(() => random.mockRestore())
  const cluster = simulate({ seed, faults: 'random' })
  const referee = new Referee()
  const stop = new AbortController()
  const botAt = (table: string, name: string): Bot => {
    const think = () => cluster.clock.sleep(200)
    return { table, name, think, signal: stop.signal, onBet: (bet) => referee.acknowledge(table, bet) }
  }
  const game = async () => {
    await Promise.all([1, 2].map(() => cluster.host({ name: 'cards', modules })))
    const app = await cluster.app({ name: 'cards', timeout: 60_000 })
    // Seven bots compete for the six seats of one table.
    const bots = [...'abcdefghij'].map((name, at) => play(app, botAt(at < 7 ? 'full' : 'small', name)))
    await cluster.clock.sleep(40_000)
    expect((await audit(cluster.db)).problems).toEqual([])
    stop.abort()
    await Promise.all(bots)
    expect((await ledgerOf(cluster.db)).violation).toBeNull()
    expect(await referee.violations(cluster.db)).toEqual([])
  }
  await cluster.run(game, { timeout: 300_000 })
  expect(referee.bets).toBeGreaterThan(10)
  await cluster.verify()
})

it('the audit counts each chip once throughout a buy-in, even a rejected one', async () => {
  const cluster = simulate({ seed: 1 })
  await cluster.run(async () => {
    await cluster.host({ name: 'cards', modules })
    const wallet = (await cluster.app({ name: 'cards' })).entity(Wallet, 'ann').as('ann')
    for (const amount of [100, 30]) {
      const results = Array.from({ length: 100 }, (_, ms) => cluster.clock.sleep(ms).then(() => audit(cluster.db)))
      await wallet.buyIn('t', amount)
      const seen = await Promise.all(results)
      expect(seen.flatMap(({ problems }) => problems)).toEqual([])
      expect(seen.map(({ chips }) => chips.messages)).toContain(amount)
      expect(seen.at(-1)!.chips).toMatchObject({ wallets: 900, tables: 100 })
    }
  })
})

it('audit, ledger and referee notice a log that was tampered with', async () => {
  const cluster = simulate({ seed: 1 })
  const { db } = cluster
  const referee = new Referee()
  await cluster.run(async () => {
    await cluster.host({ name: 'cards', modules })
    const app = await cluster.app({ name: 'cards' })
    for (const name of ['ann', 'bob']) {
      await app.entity(Wallet, name).as(name).buyIn('t', 100)
      await cluster.clock.sleep(BREAK_MS + 500)
    }
    referee.acknowledge('t', { player: 'ann', amount: 5, ...(await app.entity(Table, 't').as('ann').bet(5)) })
    const events = [
      ['bet', { player: 'bob', amount: 5 }],
      ['left', { player: 'ann' }],
    ]
    for await (const { key, value } of db.scan<{ call?: { name: string }; deltas?: unknown } | null>({
      keyType: 'all',
      includeInternal: true,
    })) {
      if (value?.call?.name !== 'bet') continue
      // Without its deltas, the commit's effect on the state follows from the forged events.
      const { deltas: _, ...commit } = value
      await db.put(key, { ...commit, events })
    }
    expect((await referee.violations(db)).join()).toMatch(/out of turn.*not stored.*never acknowledged/)
    expect((await ledgerOf(db)).violation).toContain("the chips don't add up")
    expect((await audit(db)).problems.join()).toContain("the chips don't add up")
  })
})
