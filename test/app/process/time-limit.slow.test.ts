import { expect, it } from 'vitest'
import { entity } from '../../../src/app/index.js'
import { definitionOf } from '../../../src/app/model/entity/definition.js'
import { appLimits } from '../../../src/app/model/entity/limits.js'
import { evaluateLiveView } from '../../../src/app/model/entity/live/view.js'
import { EntityMachine } from '../../../src/app/model/entity/machine.js'
import { cloneValue, decode, encode } from '../../../src/app/model/entity/values/values.js'
import { Interrupter } from '../../../src/app/process/time-limit.js'

const STOPPED_CLOCK = { monotonicMs: () => 0 }
const key = { shard: { app: 'test', type: 'counter', number: 0 }, id: 'a' } as const

function forever(action: () => unknown = () => {}): void {
  for (;;) action()
}

const definition = definitionOf(
  entity(
    'counter',
    { initialState: () => ({ count: 0 }), events: { spun: (state) => forever(() => state.count++) } },
    {
      commands: { open() {}, spin: (ctx) => ctx.emit('spun') },
      live: { initialState: () => ({}), tick() {}, views: { spin: () => forever() } },
    },
  ),
)

it('commits nothing of a command that is interrupted in a reducer, and discards the state', () => {
  const machine = new EntityMachine(definition, key, null, appLimits)
  const call = (name: string) => ({ id: name, name, issuedAt: 0, caller: null, args: encode([]) })
  machine.call(call('open'), 0)
  const { transition, failure } = machine.call(call('spin'), 0, undefined, {
    timeLimit: new Interrupter(STOPPED_CLOCK, 200).run,
  })
  expect(failure?.message).toContain('was stopped')
  expect(transition.commit.events).toBeUndefined()
  expect(machine.isStale).toBe(true)
})

it('interrupts a live view', () => {
  const timeLimit = new Interrupter(STOPPED_CLOCK, 1).run
  const target = { definition, key, view: 'spin', caller: null, args: encode([]), timeLimit }
  expect(() => evaluateLiveView(target, {}, undefined)).toThrow('was stopped')
})

it('shrinks the limit while calls keep reaching it', () => {
  let nowMs = 0
  const { run } = new Interrupter({ monotonicMs: () => nowMs }, 20)
  for (const ms of [20, 20, 20, 20, 10, 10]) expect(() => run(forever)).toThrow(`after ${ms} ms`)
  nowMs += 1_000
  expect(() => run(forever)).toThrow('after 20 ms')
})

// The limit is real time, and a busy machine can keep even the last call waiting for 10 ms.
it('stops running a burst of calls that hang, and recovers right after it', { retry: 2 }, () => {
  let nowMs = 0
  const { run } = new Interrupter({ monotonicMs: () => nowMs }, 10)
  for (let count = 0; count <= 50; count++) expect(() => run(forever)).toThrow('was stopped')
  expect(() => run(forever)).toThrow('was not run')
  nowMs += 20
  expect(run(() => 'served')).toBe('served')
})

it('leaves the codec intact, wherever that is interrupted', () => {
  const { run } = new Interrupter(STOPPED_CLOCK, 1)
  // These keys have the same slot in the decoder's cache for short values, so it is rewritten all the time.
  const values = [{ 'the first long key': 1.5 }, { 'the other long key': 1.5 }]
  const bytes = encode(values)
  for (let round = 0; round < 80; round++) {
    expect(() => run(() => forever(() => decode(bytes)))).toThrow('was stopped')
    expect(cloneValue(values)).toEqual(values)
  }
})
