import { describe, expect, it } from 'vitest'
import { PROTOCOL, TOKEN_PREFIX, toFrames } from '../../../../src/browser/protocol.js'
import type { MemorySocket } from '../../../support/memory-socket.js'
import { upTo } from '../../runtime/entities/fixtures.js'
import { type SocketWorld, withSockets } from './fixtures.js'

const MiB = 1024 * 1024
const TARGET = { type: 'board', id: 'a' }
const WATCH = { op: 'watch', ...TARGET, name: 'value', body: [] }
const QUERY = { ...WATCH, op: 'query' }
const ADD = { op: 'call', ...TARGET, name: 'add', body: [1] }

/** A client of the caller `eve` that speaks the protocol by hand. It acknowledges nothing. */
class RawClient {
  readonly socket: MemorySocket
  #nextNumber = 1

  constructor(world: SocketWorld, protocol = PROTOCOL) {
    this.socket = world.openSocket([protocol, TOKEN_PREFIX + Buffer.from('eve').toString('base64url')])
  }

  /** The distinct codes of the errors that the server has sent. */
  get codes(): string[] {
    const text = this.socket.down.frames.map((frame) => frame.slice(frame.indexOf(' ') + 1)).join('')
    return [...new Set(Array.from(text.matchAll(/"code":"(\w+)"/g), (match) => match[1]!))]
  }

  write(text: string): void {
    for (const frame of toFrames(0, text)) this.socket.send(frame)
  }

  request(...messages: object[]): void {
    this.write(messages.map((fields) => `${JSON.stringify({ n: this.#nextNumber++, ...fields })}\n`).join(''))
  }
}

type Attack = (eve: RawClient, world: SocketWorld) => unknown

/** Runs an attack, checks that another client is served meanwhile, and returns what has become of the attacker. */
async function outcomeOf(attack: Attack, waitMs = 3_000) {
  let outcome: { closeReason: string | undefined; codes: string[] } | undefined
  await withSockets({ clientLimits: { perCaller: { memoryMb: 16 } } }, async (world) => {
    const { board } = await world.join({ token: () => 'ann' })
    const honest = world.socket
    const eve = new RawClient(world)
    await world.sleep(50)
    await attack(eve, world)
    await world.sleep(50)
    const startedMs = world.nowMs
    await board.add('honest')
    expect(await new Promise((resolve) => board.watch('items', resolve))).toEqual(['honest'])
    expect(world.nowMs - startedMs).toBeLessThan(500)
    await world.sleep(waitMs)
    expect([honest.isOpenAtServer, world.logs]).toEqual([true, []])
    outcome = { closeReason: eve.socket.closeReason, codes: eve.codes }
  })
  return outcome!
}

const nested = (depth: number) => `${'['.repeat(depth)}${']'.repeat(depth)}`
const keyAt = (world: SocketWorld, offsetMs: number) => `k@${Math.floor(world.fixture.app.nowMs() + offsetMs)}`
const add = (eve: RawClient, world: SocketWorld, json: string) =>
  eve.write(`${JSON.stringify({ n: 1, ...ADD, key: keyAt(world, 0) }).replace('[1]', `[${json}]`)}\n`)

it('a socket reads a long integer and a date with an offset exactly', () =>
  withSockets({}, async (world) => {
    const { board } = await world.join({ token: () => 'ann' })
    const eve = new RawClient(world)
    await world.sleep(50)
    add(eve, world, '[9007199254740993,{"$date":"2027-01-31T13:00:00+01:00"}]')
    await world.sleep(500)
    const items = await new Promise((resolve) => board.watch('items', resolve))
    expect(items).toEqual([[9007199254740993n, new Date('2027-01-31T12:00:00Z')]])
  }))

describe('a bad client harms only itself', () => {
  it.each<[string, Attack, string]>([
    ['a binary frame', (eve) => eve.socket.sendBinary(), 'binary or malformed'],
    ['a frame without a number', (eve) => eve.socket.send('{}'), 'binary or malformed'],
    ['text that is not JSON', (eve) => eve.write('{\n'), 'message is malformed'],
    ['null', (eve) => eve.write('null\n'), 'message is malformed'],
    ['a request without a number', (eve) => eve.request({ ...QUERY, n: null }), 'message is malformed'],
    ['a message over 2 MiB', (eve) => eve.write('x'.repeat(2 * MiB + 1)), 'exceeds'],
    ['a number that is in use', (eve) => eve.request(WATCH, { ...WATCH, n: 1 }), 'in use'],
    ['an acknowledgement of the future', (eve) => eve.socket.send('99 '), 'out of range'],
  ])('%s closes its socket', async (_, attack, reason) => {
    expect((await outcomeOf(attack)).closeReason).toContain(reason)
  })

  it.each<[string, Attack, string]>([
    ['a view that is not exposed', (eve) => eve.request({ ...QUERY, name: 'secret' }), 'NOT_FOUND'],
    ['an operation that is not exposed', (eve) => eve.request({ op: 'cancel', type: 'count', id: 'a' }), 'NOT_FOUND'],
    ['an unknown operation', (eve) => eve.request({ ...QUERY, op: '__proto__' }), 'NOT_FOUND'],
    ['a type that is an object', (eve) => eve.request({ ...QUERY, type: { toString: 1 } }), 'INVALID_ARGUMENT'],
    ['a name that is a number', (eve) => eve.request({ ...QUERY, name: 1 }), 'INVALID_ARGUMENT'],
    ['a predecessor that is text', (eve) => eve.request({ ...QUERY, after: 'a' }), 'INVALID_ARGUMENT'],
    ['an id that is a number', (eve) => eve.request({ ...QUERY, id: 1 }), 'INVALID_ARGUMENT'],
    ['arguments that are no array', (eve) => eve.request({ ...QUERY, body: {} }), 'INVALID_ARGUMENT'],
    ['an unknown tag', (eve) => eve.request({ ...QUERY, body: [{ $x: 1 }] }), 'INVALID_ARGUMENT'],
    [
      'deep nesting in a watch',
      (eve) => eve.write(`${JSON.stringify({ ...WATCH, n: 1 }).replace('[]', nested(50_000))}\n`),
      'INVALID_ARGUMENT',
    ],
    [
      'deep nesting in a query',
      (eve) => eve.write(`${JSON.stringify({ ...QUERY, body: [], n: 1 }).replace('[]', nested(1_000))}\n`),
      'INVALID_ARGUMENT',
    ],
    ['an integer of 400 digits', (eve, world) => add(eve, world, '9'.repeat(400)), 'INVALID_ARGUMENT'],
    ['a number beyond any double', (eve, world) => add(eve, world, '1e400'), 'INVALID_ARGUMENT'],
    ['a number that would be rounded', (eve, world) => add(eve, world, '0.12345678901234567890'), 'INVALID_ARGUMENT'],
    ['a duplicate key', (eve, world) => add(eve, world, '{"a":1,"a":2}'), 'INVALID_ARGUMENT'],
    ['a command without a key', (eve) => eve.request(ADD), 'INVALID_ARGUMENT'],
    ['a key from the future', (eve, world) => eve.request({ ...ADD, key: keyAt(world, 1_500) }), 'UNAVAILABLE'],
    ['an old key', (eve, world) => eve.request({ ...ADD, key: keyAt(world, -121_000) }), 'OUTCOME_UNKNOWN'],
    ['a command that waits for itself', (eve) => eve.request({ ...ADD, after: 1 }), 'OUT_OF_ORDER'],
  ])('%s fails only that request', async (_, attack, code) => {
    expect(await outcomeOf(attack)).toEqual({ closeReason: undefined, codes: [code] })
  })

  it('large replies that it does not acknowledge are refused', async () => {
    const attack: Attack = async (eve, world) => {
      await world.board().set('x'.repeat(900_000))
      eve.request(...Array(25).fill(QUERY))
      await world.sleep(3_000)
    }
    expect(await outcomeOf(attack)).toEqual({ closeReason: undefined, codes: ['OVERLOADED'] })
  })

  it('acknowledgements without reading do not make the server send more', () =>
    withSockets({}, async (world) => {
      const eve = new RawClient(world)
      await world.sleep(50)
      eve.socket.down.isPaused = true
      eve.request(WATCH)
      for (const letter of 'abcdefghij') {
        await world.board().set(letter.repeat(400_000))
        await world.sleep(100)
        eve.socket.send(`${eve.socket.down.frames.length} `)
      }
      expect(eve.socket.down.queuedBytes).toBeGreaterThan(MiB)
      expect(eve.socket.down.queuedBytes).toBeLessThan(1.5 * MiB)
    }))

  it('silence closes its socket', async () => {
    expect((await outcomeOf(() => {}, 12_000)).closeReason).toBe('silent')
  })

  it('a message that never ends closes its socket', async () => {
    const attack: Attack = async (eve, world) => {
      for (const _ of upTo(13)) await world.sleep(1_000).then(() => eve.write(' '))
    }
    expect((await outcomeOf(attack)).closeReason).toBe('a message is incomplete')
  })

  it('a flood is read at a limited rate', () =>
    withSockets({}, async (world) => {
      const { socket } = new RawClient(world)
      for (const _ of upTo(5_000)) socket.send('0 ')
      await world.sleep(2_000)
      expect(socket.up.queuedBytes / 2).toBeCloseTo(2_000, -2)
    }))

  it('the largest socket is dropped when the server is out of memory', () =>
    withSockets({ limits: { heldBytesMax: MiB } }, async (world) => {
      const { board } = await world.join()
      const eve = new RawClient(world)
      eve.write('x'.repeat(1.5 * MiB))
      await world.sleep(1_500)
      expect([await board.add(1), eve.socket.closeReason]).toEqual([1, 'destroyed'])
    }))

  it.each(['holdfast.v1', 'holdfast.v9'])('the protocol %s is refused', (protocol) =>
    withSockets({}, async (world) => {
      const eve = new RawClient(world, protocol)
      await world.sleep(50)
      expect([eve.codes, eve.socket.isOpenAtServer]).toEqual([['FAILED_PRECONDITION'], false])
    }),
  )
})
