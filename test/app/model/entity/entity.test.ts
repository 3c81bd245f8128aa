import { describe, expect, it } from 'vitest'
import { entity, expose } from '../../../../src/app/index.js'
import { shardNumber } from '../../../../src/app/model/entity/rows.js'
import { testEntity } from '../../../../src/testing/index.js'
import { List } from '../../runtime/entities/fixtures.js'

const model = { initialState: () => ({ value: null as unknown }), events: {} }

describe('an entity definition', () => {
  it.each([
    [() => entity('a/b', model, { commands: {} }), /the entity type is "a\/b"; expected 1 to 64 letters/],
    // @ts-expect-error JavaScript gets this error only at run time.
    [() => entity('a', model, { commands: { watch() {} } }), /a command of a is "watch"; expected a name other/],
    [() => entity('a', model, { commands: { $add() {} } } as never), /is "\$add"; .* does not begin with "\$"/],
    [() => entity('a', { ...model, shards: 70_000 }, { commands: {} }), /shards is 70000; expected at most 65536/],
    [
      () => entity('a', { ...model, retention: '1w' as '1h' }, { commands: {} }),
      /retention is "1w"; expected 'forever'/,
    ],
    [() => entity('a', { ...model, migrations: { 1: () => ({}) } }, { commands: {} }), /expected a version below 1/],
    [() => testEntity(entity('a', { initialState: () => 0, events: {} }, { commands: {} })), /expected an object/],
  ])('is rejected with an explanation if it is invalid (%#)', (define, expected) => expect(define).toThrow(expected))

  it('gives commands, events and views static types', () => {
    const list = testEntity(List)
    expect(list.call.add('x') satisfies number).toBe(1)
    // @ts-expect-error: no such view
    expect(() => list.query('all')).toThrow(/no view "all"/)
    // @ts-expect-error: not a duration
    expect(() => list.call.ring('bell', 'soon')).toThrow(/the delay of the timer bell is "soon"/)
    // @ts-expect-error: no such event
    const Odd = entity('odd', model, { commands: { go: (ctx) => ctx.emit('went') } })
    expect(() => testEntity(Odd).call.go()).toThrow(/no event "went"/)
  })

  it('says so if a view is used as a command, or a command as a view', () => {
    const Show = entity('show', model, { commands: { hold() {} }, views: { free: () => 1 } })
    expect(() => expose(Show, { commands: ['free' as never], authorize: 'everybody' })).toThrow(
      "it is a view, which query('free') reads",
    )
    expect(() => testEntity(Show).query('hold' as 'free')).toThrow('no view "hold"; it is a command')
  })

  it('maps ids to the same shards as the stored format', () => {
    expect(['a', 't-17', 'änn'].map((id) => shardNumber(id, 65_536))).toEqual([45491, 18352, 39151])
  })
})

describe('testEntity', () => {
  it('fires timers when they are due, and lists events and messages', () => {
    const list = testEntity(List)
    list.call.ring('bell', 1_000)
    list.call.tell('b', 'add', [1])
    list.advance(999)
    expect(list.events).toEqual([])
    list.advance(10_000)
    expect(list.events).toEqual([['added', expect.any(Number)]])
    expect(list.messages).toEqual([{ type: 'list', to: 'b', name: 'add', args: [1] }])
    list.rejectLastMessage('NO')
    expect(list.messages).toEqual([])
  })

  let count = 0
  const Careless = entity(
    'careless',
    {
      ...model,
      events: {
        counted: (s) => void Object.assign(s, { value: count++ }),
        mapped: (s) => void Object.assign(s, { value: new WeakMap() }),
        shared: (s) => void Object.assign(s, { value: Array(2).fill({}) }),
        copied: (s) => ({ ...s, value: 1 }),
        broke(s) {
          s.value = 'half'
          throw new Error('a bug')
        },
      },
    },
    {
      commands: {
        assign: (ctx) => void Object.assign(ctx.state, { value: 1 }),
        count: (ctx) => ctx.emit('counted'),
        map: (ctx) => ctx.emit('mapped'),
        share: (ctx) => ctx.emit('shared'),
        copy: (ctx) => ctx.emit('copied'),
        hide: (ctx) => void expect(() => ctx.emit('broke')).toThrow(),
      },
    },
  )

  it.each([
    ['assign', /at the key value: only reducers may change it/],
    ['count', /would differ at \/value.*rebuildEntity.*shuffle .* in the command, and emit the result/],
    ['map', /cannot hold .*class WeakMap/],
    ['share', /the object at .state.value.1 is also in another place/],
    ['copy', /returned a new state, which would be dropped/],
    ['hide', /the reducer broke failed: Error: a bug/],
  ] as const)('reports what would go wrong after a restart: %s', (command, expected) => {
    const careless = testEntity(Careless)
    expect(careless.call[command]).toThrow(expected)
    expect(careless.state).toEqual({ value: null })
  })
})
