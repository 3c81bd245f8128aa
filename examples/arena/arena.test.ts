import { simulate, testEntity } from 'holdfast-server/testing'
import { describe, expect, it } from 'vitest'
import { Player } from './leaderboard.js'
import { Lobby } from './lobby.js'
import { COUNTDOWN_MS, MATCH_MS, Match } from './match.js'
import { distance, FIELD } from './world.js'

describe('the lobby', () => {
  it('starts a match for those who have waited', () => {
    const lobby = testEntity(Lobby, 'main')
    lobby.as('ann').play()
    lobby.as('bob').play()
    lobby.advance('4s')
    expect(lobby.messages).toEqual([{ type: 'match', to: '1', name: 'open', args: [['ann', 'bob']] }])
    expect(lobby.as('ann').query('seat').match).toBe('1')
  })

  it('starts a full match at once, and queues the next player', () => {
    const lobby = testEntity(Lobby, 'main')
    for (const name of 'abcdefg') lobby.as(name).play()
    expect(lobby.messages).toMatchObject([{ args: [[...'abcdef']] }])
    expect(lobby.as('g').query('seat').queue).toMatchObject({ players: 1 })
  })

  it('starts no match for a player who has closed the page', () => {
    const lobby = testEntity(Lobby, 'main')
    lobby.as('ann').play()
    lobby.connect('ann')
    lobby.disconnect('ann')
    lobby.advance('1m')
    expect(lobby.messages).toEqual([])
  })
})

describe('a match', () => {
  /** Ann has the first seat, and bots have the others. */
  function openMatch() {
    const match = testEntity(Match, '1')
    match.as('lobby/main').open(['ann'])
    match.connect('ann')
    return match
  }

  it('lets nobody move before the countdown has ended', () => {
    const match = openMatch()
    match.live.setInput('ann', { x: 1, y: 0, dashes: 0 })
    match.live.tick(10)
    expect(match.live.state.runners[0]).toMatchObject({ x: 800, y: 600 })
  })

  it('dashes once for each count, however long the input is held', () => {
    const match = openMatch()
    match.advance(COUNTDOWN_MS)
    match.live.setInput('ann', { x: 0, y: 0, dashes: 1 })
    match.live.tick(100)
    expect(match.live.state.runners[0]).toMatchObject({ x: 950, y: 600 })
  })

  it('shows a player only what is near, and a stranger nothing', () => {
    const match = openMatch()
    match.live.tick()
    const { gems, runners } = match.live.as('ann').query('sight')!
    expect(runners.map(({ seat }) => seat)).toEqual([0, 1, 5])
    expect(gems.filter((gem) => distance(gem, runners[0]!) > FIELD.sight)).toEqual([])
    expect(match.live.as('eve').query('sight')).toBeNull()
  })

  it('has bots that score, but records only the points of people', () => {
    const match = openMatch()
    match.advance(COUNTDOWN_MS)
    match.live.tick(200)
    match.advance(MATCH_MS)
    expect(match.state.seats.some(({ isBot, score }) => isBot && score > 0)).toBe(true)
    expect(match.messages).toEqual([
      { type: 'player', to: 'ann', name: 'record', args: [0, false] },
      { type: 'lobby', to: 'main', name: 'release', args: ['ann'] },
    ])
  })
})

it('the leaderboard lists each player once, best first', () => {
  const cluster = simulate({ seed: 1, nodes: 1 })
  return cluster.run(async () => {
    const app = await cluster.host({ name: 'arena', modules: [Player] })
    await app.entity(Player, 'ann').record(5, false)
    await app.entity(Player, 'bob').record(7, true)
    await app.entity(Player, 'ann').record(4, true)
    const { rows } = await app.index(Player, 'byPoints').scanPage({ reverse: true })
    expect(rows.map(({ name, points }) => `${name} ${points}`)).toEqual(['ann 9', 'bob 7'])
  })
})
