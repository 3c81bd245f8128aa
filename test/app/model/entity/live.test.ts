import * as fc from 'fast-check'
import { describe, expect, expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import { entity, type Immutable, type TickContext } from '../../../../src/app/index.js'
import { freeze } from '../../../../src/app/model/entity/isolation/freeze.js'
import { WorkingCopy } from '../../../../src/app/model/entity/live/working-copy.js'
import { encode } from '../../../../src/app/model/entity/values/values.js'
import { testEntity } from '../../../../src/testing/index.js'

const model = {
  initialState: () => ({ rules: { speed: 1 }, scores: [] as string[] }),
  events: {
    scored: (state: { scores: string[] }, name: string) => void state.scores.push(name),
    accelerated: (state: { rules: { speed: number } }) => void state.rules.speed++,
    noted(_state: object, _note: unknown) {},
  },
}

const Race = entity('race', model, {
  commands: { open() {}, close: (ctx) => ctx.delete() },
  live: {
    input: z.object({ dx: z.int().min(-1).max(1) }),
    initialState: (state) => ({ ticks: 0, speed: state.rules.speed, positions: new Map<string, number>() }),
    tick(ctx, world) {
      world.ticks++
      for (const [name, { dx }] of ctx.inputs) {
        const position = (world.positions.get(name) ?? 0) + dx * world.speed
        if (position === 3) ctx.emit('scored', name)
        world.positions.set(name, position)
      }
    },
    views: {
      ticks: (world) => world.ticks,
      mine: { perCaller: ({ state, caller }) => state.positions.get(caller ?? '') ?? null },
    },
  },
})

function startRace() {
  const race = testEntity(Race)
  race.call.open()
  race.connect('ann')
  return race
}

describe('a live state', () => {
  it('infers its types from initialState, the schema and the views', () => {
    const { live } = startRace()
    live.tick()
    expectTypeOf(live.state).toEqualTypeOf<{ ticks: number; speed: number; positions: Map<string, number> }>()
    expectTypeOf(live.setInput).parameter(1).toEqualTypeOf<{ dx: number }>()
    expectTypeOf(live.as('ann').query('mine')).toEqualTypeOf<number | null>()
    // @ts-expect-error The view does not exist.
    expect(() => live.query('theirs')).toThrow('race has no live view')
  })

  it('applies an input in every tick, and commits only the ticks that emit', () => {
    const race = startRace()
    race.live.setInput('ann', { dx: 1 })
    race.live.tick(5)
    expect([race.live.as('ann').query('mine'), race.live.as('bob').query('mine')]).toEqual([5, null])
    expect(race.events).toEqual([['scored', 'ann']])
  })

  it('ticks until the grace period of the last caller is over, but without its input', () => {
    const race = startRace()
    race.live.setInput('ann', { dx: -1 })
    race.advance('1s')
    race.disconnect('ann')
    race.advance('1m')
    expect(race.live.state).toMatchObject({ ticks: 80, positions: new Map([['ann', -20]]) })
    expect(() => race.live.tick()).toThrow('ticks run only while someone is present')
  })

  it('starts again after its entity has been deleted', () => {
    const race = startRace()
    race.live.tick(5)
    race.call.close()
    race.call.open()
    race.live.tick()
    expect(race.live.query('ticks')).toBe(1)
  })

  it.each<[string, unknown, RegExp]>([
    ['fails its schema', { dx: 2 }, /the input is invalid: dx/],
    ['is over 1 KiB', { dx: 1, padding: 'x'.repeat(1_024) }, /expected at most 1024/],
  ])('refuses an input that %s', (_, input, error) => {
    expect(() => startRace().live.setInput('ann', input as never)).toThrow(error)
  })
})

type World = { list: { x: number; position?: { x: number } }[] }
type Ctx = TickContext<ReturnType<typeof model.initialState>, typeof model.events, Record<string, unknown>>

/** Stores values whatever their type, as a tick without type checks could. */
function add(world: World, ...values: unknown[]): void {
  world.list.push(...(values as World['list']))
}

/** Starts a room whose ticks run the given functions in turn. A tick that fails is not repeated. */
function scripted(ticks: ((world: World, ctx: Ctx) => unknown)[], view = (world: Immutable<World>): unknown => world) {
  const type = entity('room', model, {
    commands: { open() {}, accelerate: (ctx) => ctx.emit('accelerated') },
    live: {
      input: z.record(z.string(), z.unknown()),
      initialState: (): World => ({ list: [{ x: 1 }] }),
      tick: (ctx, world) => ticks.shift()?.(world, ctx) as undefined,
      views: { view },
    },
  })
  const room = testEntity(type)
  room.call.open()
  room.connect('ann')
  room.live.setInput('ann', { aim: { x: 1 } })
  return room
}

describe('a tick', () => {
  it.each<[string, (world: World, ctx: Ctx) => unknown, RegExp]>([
    ['throws', () => JSON.parse('{'), /the tick of room\/test failed, and changed nothing/],
    ['is asynchronous', async () => {}, /returned a promise/],
    ['returns a new state', (world) => ({ ...world }), /change the state in place/],
    ['changes the durable state', (_, ctx) => (ctx.state.scores as string[]).push('x'), /only reducers may/],
    [
      'changes an input',
      (_, ctx) => Object.assign(ctx.inputs.get('ann')!.aim as object, { x: 2 }),
      /read only property 'x'/,
    ],
    ['clears the inputs', (_, ctx) => (ctx.inputs as Map<string, unknown>).clear(), /read-only map/],
    ['puts an old object in two places', (world) => add(world, world.list[0]), /one object in two places/],
    ['puts a new object in two places', (world) => add(world, ...Array(2).fill({})), /one object in two places/],
    ['makes a cycle', (world) => add(world, world), /one object in two places/],
    ['stores an instance', (world) => add(world, new URL('a:b')), /an object of class URL, at \.list\[1\]/],
    ['stores a function', (world) => add(world, () => {}), /a function, at \.list\[1\]/],
    ['stores a lone surrogate', (world) => add(world, '\ud800'), /a lone surrogate/],
    ['uses an object as a key', (world) => add(world, new Map([[{}, 1]])), /a Map with an object as a key/],
    ['leaves a hole', (world) => Object.assign(world.list, { 1e9: 0 }), /an array with holes/],
    ['exceeds 256 KiB', (world) => add(world, 'x'.repeat(262_144)), /live state would take \d+ bytes/],
  ])('that %s fails, and changes nothing', (_, misbehave, error) => {
    const faulty = (world: World, ctx: Ctx) => {
      world.list[0]!.x = 3
      ctx.emit('scored', 'ann')
      return misbehave(world, ctx)
    }
    const room = scripted([(world) => void world.list[0]!.x++, faulty, (world) => void world.list[0]!.x++])
    room.live.tick()
    expect(() => room.live.tick()).toThrow(error)
    expect([room.live.state, room.events]).toEqual([{ list: [{ x: 2 }] }, []])
    room.live.tick()
    expect(room.live.state).toEqual({ list: [{ x: 3 }] })
  })

  it('gets its own copy of a part of the durable state that it has stored', () => {
    const store = (world: World, ctx: Ctx) => add(world, ctx.state.rules)
    const room = scripted([store, (world) => Object.assign(world.list[1]!, { bonus: 1 })])
    room.live.tick()
    room.call.accelerate()
    room.live.tick()
    expect([room.live.state.list[1], room.state.rules]).toEqual([{ speed: 1, bonus: 1 }, { speed: 2 }])
  })

  it('gets its own copies of an input that it has stored twice', () => {
    const store = (world: World, ctx: Ctx) => add(world, ...Array(2).fill(ctx.inputs.get('ann')!.aim))
    const room = scripted([store, (world) => world.list[1]!.x++, store])
    room.live.tick(3)
    expect(room.live.state.list.map(({ x }) => x)).toEqual([1, 2, 1, 1, 1])
  })

  it('gets its own copy of a module constant that it has stored', () => {
    const spawn = { position: { x: 0 } }
    const room = scripted([(world) => add(world, { ...spawn }), (world) => world.list[1]!.position!.x++])
    room.live.tick(2)
    expect([room.live.state.list[1], spawn]).toEqual([{ position: { x: 1 } }, { position: { x: 0 } }])
  })

  it('fails if it stores a part of the live state of another entity', () => {
    const leaked: unknown[] = []
    scripted([(world) => leaked.push(world.list)]).live.tick()
    const room = scripted([(world) => add(world, leaked[0])])
    expect(() => room.live.tick()).toThrow('a shared object')
  })

  it('may emit the same part of the live state again after changing it', () => {
    const report = (world: World, ctx: Ctx) => {
      world.list[0]!.x++
      ctx.emit('noted', world.list[0])
    }
    const room = scripted([report, report])
    room.live.tick(2)
    expect(room.events.map(([, note]) => note)).toEqual([{ x: 2 }, { x: 3 }])
  })
})

describe('a live view', () => {
  type Filled = [{ x: number }, Map<string, number>, Set<number>, Date, Uint8Array]
  const fill = (world: World) => void add(world, new Map([['a', 1]]), new Set([1]), new Date(0), Uint8Array.of(1))

  it.each<[string, (list: Filled) => unknown]>([
    ['sorts an array in place', (list) => list.reverse()],
    ['assigns a property', (list) => list[0].x++],
    ['changes a map', (list) => list[1].delete('a')],
    ['changes a set', (list) => list[2].add(2)],
    ['changes a date', (list) => list[3].setTime(5)],
  ])('that %s fails', (_, change) => {
    const room = scripted([fill], (world) => change(world.list as Filled))
    room.live.tick()
    expect(() => room.live.query('view')).toThrow(/work on a copy/)
  })

  it('that changes bytes changes only its own copy', () => {
    const change = (list: Filled) => ++list[4][0]!
    const room = scripted([fill], (world) => change(world.list as Filled))
    room.live.tick()
    expect([room.live.query('view'), room.live.query('view')]).toEqual([2, 2])
  })
})

describe('the copies of a live state', () => {
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      fc.oneof(fc.constantFrom(null, 0, -0, 0.5, Number.NaN, '', 'é', 2n ** 60n), fc.string({ unit: 'binary' })),
      fc.oneof(
        fc.uint8Array({ maxLength: 2 }),
        fc.nat(2).map((ms) => new Date(ms)),
      ),
      fc.array(tie('value'), { maxLength: 3 }),
      fc.array(fc.nat(2)).map((members) => new Set(members)),
      fc.array(fc.tuple(fc.nat(2), tie('value'))).map((entries) => new Map(entries)),
      fc.array(fc.tuple(fc.constantFrom('a', 'b', 'toString'), tie('value'))).map(Object.fromEntries),
    ),
  }))
  const bytesOf = (each: unknown) => [...encode([each])]

  it('equal their source, whatever the copy before them was', async () => {
    const property = (before: unknown, after: unknown) => {
      const previous = freeze([before])
      expect(bytesOf(freeze([after], previous))).toEqual(bytesOf([after]))
      expect(freeze([before], previous)).toBe(previous)
    }
    await fc.assert(fc.property(value, value, property))
  })

  it('never underestimate their encoded size', async () => {
    const property = (each: unknown) => {
      const { root, bytesMax } = new WorkingCopy([each], Symbol())
      expect([...encode(root)]).toEqual(bytesOf(each))
      expect(bytesMax).toBeGreaterThanOrEqual(bytesOf(each).length)
    }
    await fc.assert(fc.property(value, property))
  })
})

it.each<[object, RegExp]>([
  [{ interval: 1 }, /live\.interval/],
  [{ interval: '1s', checkpoint: '500ms' }, /at least the interval of 1000 ms/],
  [{ input: {} }, /live\.input/],
  [{ views: { world: 1 } }, /live\.views\.world/],
  [{ tick: undefined }, /tick/],
  [{ rate: 20 }, /rate/],
])('a definition with the live options %j is refused', (options, error) => {
  const live = { initialState: () => ({}), tick() {}, views: {}, ...options }
  expect(() => entity('room', model, { commands: {}, live })).toThrow(error)
})

it('a command can be named live', () => {
  expect(testEntity(entity('room', model, { commands: { live: () => 'on air' } })).call.live()).toBe('on air')
})
