import { testEntity } from 'holdfast-server/testing'
import { describe, expect, it } from 'vitest'
import { Matchmaker } from './matchmaker.js'
import { previewLeaving, Room } from './room.js'

function roomOfAnn() {
  const room = testEntity(Room, 'KQZMTA')
  room.as('ann').create()
  room.connect('ann')
  return room
}

describe('a room code', () => {
  it('cannot be taken twice', () => {
    expect(() => roomOfAnn().as('bob').create()).toThrow('CODE_TAKEN')
  })

  it('leads nowhere if it is mistyped', () => {
    expect(() => testEntity(Room, 'KQZMTB').as('bob').join()).toThrow('NOT_FOUND')
  })

  it('is free again once everybody has left', () => {
    const room = roomOfAnn()
    room.disconnect('ann')
    room.advance('2m')
    room.as('bob').create()
    expect(room.query('players')).toEqual(['bob'])
  })
})

it.each([
  [['join'], false],
  [['match'], false],
  [['join', 'watch', 'close'], false],
  [['watch', 'close', 'join'], false],
  [['join', 'watch'], true],
  [['match', 'watch'], true],
  [['watch', 'join'], true],
  [['join', 'watch', 'close', 'watch'], true],
] as const)('after %j, a player keeps the seat: %s', (actions, keepsSeat) => {
  const room = roomOfAnn()
  const bob = {
    join: () => room.as('bob').join(),
    match: () => room.as('matchmaker/casual').openFor(['bob']),
    watch: () => room.connect('bob'),
    close: () => room.disconnect('bob'),
  }
  for (const action of actions) {
    bob[action]()
    room.advance('10s')
  }
  room.advance('2m')
  expect(room.query('players').includes('bob')).toBe(keepsSeat)
})

describe('a deal', () => {
  it('stores the order of the whole deck in its event', () => {
    const room = roomOfAnn()
    room.as('ann').deal()
    const cards = [...room.as('ann').query('hand'), ...room.state.deck]
    expect(new Set(cards).size).toBe(52)
    expect(room.events.at(-1)).toEqual(['dealt', cards])
  })

  it('shows a spectator no cards', () => {
    const room = roomOfAnn()
    room.as('ann').deal()
    expect(room.as('eve').query('hand')).toEqual([])
  })
})

it('a preview leaves the room unchanged', () => {
  const room = roomOfAnn()
  expect(previewLeaving(room.state, 'ann').seats).toEqual([])
  expect(room.query('players')).toEqual(['ann'])
})

it('only players can show a mood, and that emits no event', () => {
  const room = roomOfAnn()
  room.connect('eve')
  for (const name of ['ann', 'eve']) room.live.setInput(name, { isTyping: true, emote: 'wave' })
  room.live.tick()
  expect([...room.live.query('moods').keys()]).toEqual(['ann'])
  expect(room.events).toEqual([['joined', 'ann']])
})

it.each([
  ['pairs two players', ['ann', 'bob'], [['ann', 'bob']]],
  ['counts a double click once', ['ann', 'ann', 'bob'], [['ann', 'bob']]],
  ['stops waiting for an opponent', ['ann', 'bob', 'eve'], [['ann', 'bob'], ['eve']]],
])('the matchmaker %s', (_, callers, groups) => {
  const matchmaker = testEntity(Matchmaker)
  const rooms = new Set(callers.map((name) => matchmaker.as(name).find()))
  matchmaker.advance('30s')
  expect(matchmaker.messages.map(({ to }) => to)).toEqual([...rooms])
  expect(matchmaker.messages.map(({ args }) => args[0])).toEqual(groups)
})
