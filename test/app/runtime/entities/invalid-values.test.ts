import { describe, expect, it } from 'vitest'
import { entity } from '../../../../src/app/index.js'
import { testEntity } from '../../../../src/testing/index.js'
import { errorOf, scenario, setAppFormat } from './fixtures.js'
import { join } from './presence-fixture.js'

describe('NaN and invalid dates', () => {
  const initialState = () => ({
    balance: 100,
    at: new Date(5),
    lines: [{ quantity: 1 }] as object[],
    counts: new Map<string | number, number>(),
    seen: new Set<number>(),
  })
  type State = ReturnType<typeof initialState>
  const BAD = {
    'state.balance': (state) => Object.assign(state, { balance: state.balance + Number('ten') }),
    'state.lines.1.quantity': ({ lines }) => lines.push({ quantity: Number.NaN }),
    'state.counts.pen': ({ counts }) => counts.set('pen', counts.get('pen')! + 1),
    'state.counts': ({ counts }) => counts.set(Number.NaN, 1),
    'state.seen': ({ seen }) => seen.add(Number.NaN),
    'state.at': (state) => Object.assign(state, { at: new Date('soon') }),
    'state.lines.0.at': ({ lines }) => lines.unshift({ at: new Date('soon') }),
    at: ({ at }) => at.setDate(Number.NaN),
  } satisfies Record<string, (state: State) => unknown>
  const GOOD = {
    infinity: (state) => Object.assign(state, { balance: Number.POSITIVE_INFINITY }),
    'a NaN that it replaces': (state) => Object.assign(state, { balance: Number.NaN }, { balance: 7 }),
    'another time': ({ at }) => at.setDate(3),
    'another field': ({ seen }) => seen.add(1),
  } satisfies Record<string, (state: State) => unknown>
  const CHANGES = { ...BAD, ...GOOD }
  type Change = keyof typeof CHANGES

  const Account = entity(
    'account',
    { shards: 1, initialState, events: { changed: (state, name: Change) => void CHANGES[name](state) } },
    {
      commands: { change: (ctx, name: Change) => ctx.emit('changed', name) },
      views: { balance: (state) => state.balance },
    },
  )

  it.each(Object.keys(BAD) as Change[])('cannot be written to %s', (place) => {
    const account = testEntity(Account)
    expect(() => account.call.change(place)).toThrow(/ (is NaN|is an invalid date); /)
    expect(() => account.call.change(place)).toThrow(`${place} is`)
    expect(account.state).toEqual(initialState())
  })

  it.each(Object.keys(GOOD) as Change[])('do not keep a reducer from writing %s', (name) => {
    expect(() => testEntity(Account).call.change(name)).not.toThrow()
  })

  it('cannot come from initialState', () => {
    const Mean = entity('mean', { initialState: () => ({ mean: 0 / 0 }), events: {} }, { commands: { open() {} } })
    expect(() => testEntity(Mean).call.open()).toThrow('state.mean is NaN')
  })

  it('are written until the upgrade is finalized, and then still load, and can be replaced', () =>
    scenario({ modules: [Account] }, async ({ app, cluster, hosts: [host] }) => {
      const account = app.entity(Account, 'a')
      await setAppFormat(cluster, 9)
      await account.change('state.balance')
      await account.change('state.at')
      await setAppFormat(cluster, 10)
      expect(await errorOf(account.change('state.seen'))).toMatch(/^COMMAND_FAILED: .*state.seen is NaN/)
      await host!.restart()
      await account.change('another field')
      expect(await account.query('balance')).toBeNaN()
      expect(await errorOf(app.rebuildEntity(Account, 'a'))).toMatch(/state.balance is NaN/)
      await account.change('a NaN that it replaces')
      expect(await account.query('balance')).toBe(7)
    }))

  function roomOf(write: (live: { value: unknown; ticks: number }) => unknown, first: unknown = 0) {
    return entity(
      'room',
      { shards: 1, initialState: () => ({}), events: {} },
      {
        commands: { open() {} },
        live: {
          initialState: () => ({ value: first, ticks: 0 }),
          tick(_, live) {
            live.ticks++
            write(live)
          },
          views: { ticks: (live) => live.ticks },
        },
      },
    )
  }

  it.each<[string, ReturnType<typeof roomOf>]>([
    ['live.value is NaN', roomOf((live) => Object.assign(live, { value: Number.NaN }))],
    ['live.value is an invalid date', roomOf((live) => Object.assign(live, { value: new Date('soon') }))],
    ['live.value[0] is NaN', roomOf(() => {}, [Number.NaN])],
  ])('fail a tick: %s', (problem, Room) => {
    const room = testEntity(Room)
    room.call.open()
    room.connect('ann')
    expect(() => room.advance('1s')).toThrow(problem)
  })

  it('do not stop the ticks of a live state that has stored one', () => {
    // A tick that fails is undone, so this number would not grow.
    let lastTick = 0
    const Room = roomOf(({ ticks }) => {
      lastTick = ticks
    }, Number.NaN)
    return scenario({ modules: [Room] }, async (fixture) => {
      await setAppFormat(fixture.cluster, 9)
      await fixture.app.entity(Room, 'a').open()
      join(fixture.app, 'ann')
      await setAppFormat(fixture.cluster, 10)
      await fixture.hosts[0]!.restart()
      await fixture.cluster.clock.sleep('5s')
      const before = lastTick
      await fixture.cluster.clock.sleep('5s')
      expect(lastTick).toBeGreaterThan(before + 20)
    })
  })
})
