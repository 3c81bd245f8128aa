import { describe, expect, it } from 'vitest'
import { Table } from '../../../../docs/snippets/realtime/table.js'
import { entity, type PresenceOptions } from '../../../../src/app/index.js'
import { testEntity } from '../../../../src/testing/index.js'
import { Room, roomEntity } from '../../runtime/entities/presence-fixture.js'

const events = { seen: (state: { seen: unknown[] }, value: unknown) => void state.seen.push(value) }

function withPresence(presence: PresenceOptions<{ seen: unknown[] }, typeof events>) {
  return entity(
    'lobby',
    { initialState: () => ({ seen: [] as unknown[] }), events },
    { commands: { open() {} }, presence },
  )
}

describe('the option presence', () => {
  it.each([
    [{ grace: '999ms' }, /presence\.grace/],
    [{ onConnect: 'join' }, /onConnect/],
    [{ onJoin() {} }, /onJoin/],
  ])('refuses %o', (options, message) => {
    expect(() => withPresence(options as never)).toThrow(message)
  })

  it('is needed to read ctx.present', () => {
    expect(() => testEntity(roomEntity({ hasPresence: false })).call.who()).toThrow('add presence: {}')
  })

  it('shows its handlers their caller, and the set after the change', () => {
    const lobby = testEntity(
      withPresence({
        onConnect: (ctx) => ctx.emit('seen', [ctx.caller, [...ctx.present]]),
        onDisconnect: (ctx) => ctx.emit('seen', [ctx.caller, [...ctx.present]]),
      }),
    )
    lobby.call.open()
    lobby.connect('ann')
    lobby.disconnect('ann')
    lobby.advance('3s')
    expect(lobby.state.seen).toEqual([
      ['ann', ['ann']],
      ['ann', []],
    ])
  })

  it('ignores what a handler does to ctx.present', () => {
    const lobby = testEntity(withPresence({ onConnect: (ctx) => (ctx.present as Set<string>).clear() }))
    lobby.call.open()
    lobby.connect('ann')
    lobby.connect('bob')
    expect([...lobby.present]).toEqual(['ann', 'bob'])
  })
})

describe('presence in testEntity', () => {
  it('begins when the entity is created', () => {
    const room = testEntity(Room)
    room.connect('ann')
    expect(room.exists).toBe(false)
    room.call.open()
    expect(room.call.who()).toEqual(['ann'])
  })

  it('lets a player of the example forfeit a minute after leaving', () => {
    const table = testEntity(Table)
    table.call.open()
    table.connect('ann')
    table.disconnect('ann')
    table.advance('62s')
    expect(table.state).toEqual({ online: new Set(), forfeited: new Set() })
    table.advance('1s')
    expect(table.state.forfeited).toEqual(new Set(['ann']))
  })

  it("forfeits a player of the guide's table who joins and never watches", () => {
    const table = testEntity(Table)
    table.as('ann').join()
    table.advance('1m')
    expect(table.state.forfeited).toEqual(new Set(['ann']))
  })

  it('lasts through a reload, and ends after the grace period', () => {
    const room = testEntity(Room)
    room.call.open()
    for (let reloads = 0; reloads < 2; reloads++) {
      room.connect('ann')
      room.disconnect('ann')
      room.advance(2_999)
    }
    expect(room.state.log).toEqual(['+ann'])
    room.advance(1)
    expect(room.state.log).toEqual(['+ann', '-ann'])
  })
})
