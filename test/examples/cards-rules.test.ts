import { describe, expect, it } from 'vitest'
import { shuffled, strengthOf } from '../../examples/cards/cards.js'
import { ANTE, BREAK_MS, SEATS, Table, TURN_MS } from '../../examples/cards/table.js'
import { FIRST_CHIPS, Wallet } from '../../examples/cards/wallet.js'
import { testEntity } from '../../src/testing/index.js'
import { scenario } from '../app/runtime/entities/fixtures.js'

function dealtTo(...players: string[]) {
  const table = testEntity(Table)
  for (const player of players) table.as(`wallet/${player}`).sit(player, 100)
  table.advance(BREAK_MS)
  return table
}

describe('the rules of the card game', () => {
  it('ranks hands', () => {
    const hands = ['K♠Q♠9♥', 'A♠3♥2♥', '2♠2♥A♠', '3♠3♥2♠', '3♠3♥4♠', '2♥3♥5♥', '2♥3♠4♥', '2♥3♥4♥', '2♥2♠2♦']
    const strengths = hands.map((hand) => strengthOf(hand.match(/../g)!))
    expect(strengths).toEqual([...new Set(strengths)].sort((a, b) => a - b))
    expect(new Set(shuffled()).size).toBe(52)
  })

  it('accepts bets in turn, between the stake and twice the stake', () => {
    const table = dealtTo('ann', 'bob')
    expect(() => table.as('bob').bet(ANTE)).toThrow('NOT_YOUR_TURN')
    expect(() => table.call.fold()).toThrow('NOT_YOUR_TURN')
    for (const amount of [4, 11]) expect(() => table.as('ann').bet(amount)).toThrow('BAD_AMOUNT')
    for (const amount of [5.5, '5' as never]) expect(() => table.as('ann').bet(amount)).toThrow('argument 1 of bet')
    expect(table.as('ann').bet(10)).toEqual({ round: 1, pot: 20 })
    table.as('bob').fold()
    expect(table.state.seats.map(({ chips }) => chips)).toEqual([105, 95])
    expect(table.as('bob').query('seat').seats[0]!.hand).toEqual(['', '', ''])
    table.advance(BREAK_MS)
    expect(table.state).toMatchObject({ round: 2, turn: { player: 'bob' } })
  })

  it('hides the cards of others until a show, which the stronger hand wins', () => {
    const table = dealtTo('ann', 'bob', 'cy')
    const [, bob, cy] = table.state.seats.map(({ hand }) => hand!)
    const seenBy = (viewer: string | null) =>
      (viewer === null ? table : table.as(viewer)).query('seat').seats.map(({ hand }) => hand)
    expect(() => table.as('ann').show()).toThrow('MORE_THAN_TWO')
    table.as('ann').fold()
    expect(seenBy('bob')).toEqual([null, bob, ['', '', '']])
    table.as('bob').show()
    expect(seenBy(null)).toEqual([null, bob, cy])
    expect(table.state.result).toMatchObject({ player: strengthOf(bob!) > strengthOf(cy!) ? 'bob' : 'cy', chips: 20 })
  })

  it('returns the chips of a player who leaves or times out', () => {
    const table = dealtTo('ann', 'bob')
    expect(() => table.as('bob').leave()).toThrow('FOLD_FIRST')
    table.advance(TURN_MS + BREAK_MS)
    table.as('bob').leave()
    const credits = table.messages.filter(({ name }) => name === 'credit')
    expect(credits.map(({ to, args }) => `${to} ${args}`)).toEqual(['ann 95', 'bob 105'])
  })

  it('refunds a buy-in for which there is no seat', () => {
    const full = dealtTo(...Array.from({ length: SEATS }, (_, at) => `p${at}`))
    for (const table of [full, dealtTo('ann')]) expect(() => table.as('wallet/ann').sit('ann', 1)).toThrow('NO_SEAT')
    const wallet = testEntity(Wallet, 'ann')
    wallet.as('ann').buyIn('t-1', 100)
    expect(wallet.as('ann').query('chips')).toBe(FIRST_CHIPS - 100)
    wallet.rejectLastMessage('NO_SEAT')
    expect(wallet.as('ann').query('chips')).toBe(FIRST_CHIPS)
  })

  it('lets nobody make chips, or spend those of others', () => {
    const wallet = testEntity(Wallet, 'ann')
    expect(() => wallet.as('ann').credit(1)).toThrow('TABLES_ONLY')
    expect(() => wallet.as('ann').buyIn('t-1', -1)).toThrow('BAD_AMOUNT')
    expect(() => wallet.as('bob').buyIn('t-1', 1)).toThrow('NOT_YOUR_WALLET')
    expect(() => dealtTo().as('ann').sit('ann', 1)).toThrow('WALLETS_ONLY')
  })

  it('lists the tables that have players', () =>
    scenario({ modules: [Table, Wallet] }, async ({ app, cluster }) => {
      for (const [player, table] of Object.entries({ ann: 'a', bob: 'a', cy: 'b' }))
        await app.entity(Wallet, player).as(player).buyIn(table, 100)
      await cluster.clock.sleep(1_000)
      await app.entity(Table, 'b').as('cy').leave()
      expect((await app.index(Table, 'occupied').scanPage()).rows).toEqual([{ id: 'a', players: 2 }])
    }))
})

it.each([[['ann']], [['ann', 'bob']]])('the table frees the seats of %j, who never play', (players) => {
  const table = testEntity(Table)
  for (const player of players) table.as(`wallet/${player}`).sit(player, 100)
  table.advance('11m')
  expect(table.state.seats).toEqual([])
})
