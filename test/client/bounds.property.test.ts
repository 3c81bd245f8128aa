import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { Admission, type AdmissionItem } from '../../src/client/calls/admission.js'
import { SequenceAllocator } from '../../src/client/calls/sequences.js'
import { limits } from '../../src/common/base/limits.js'
import { times } from '../support/property.js'

interface TestCall extends AdmissionItem {
  isDone: boolean
}

interface Lists {
  readonly running: TestCall[]
  readonly waiting: TestCall[]
}

type Command = fc.Command<Lists, { readonly admission: Admission<TestCall>; readonly started: TestCall[] }>

const bounds = {
  ...limits,
  clientRequestsInFlightMax: 3,
  clientBytesInFlightMax: 100,
  clientRequestsWaitingMax: 4,
  clientBytesWaitingMax: 150,
}
const bytesOf = (calls: readonly TestCall[]) => calls.reduce((sum, { bytes }) => sum + bytes, 0)

/** First come, first served; a single call always fits. */
function fits({ running }: Readonly<Lists>, { bytes }: TestCall): boolean {
  return (
    running.length === 0 ||
    (running.length < bounds.clientRequestsInFlightMax && bytesOf(running) + bytes <= bounds.clientBytesInFlightMax)
  )
}

function drain(lists: Lists): void {
  for (let next = lists.waiting[0]; next !== undefined; next = lists.waiting[0]) {
    if (!next.isDone && !fits(lists, next)) return
    lists.waiting.shift()
    if (!next.isDone) lists.running.push(next)
  }
}

function expectSameState(lists: Lists, real: Parameters<Command['run']>[1]): void {
  expect(real.admission.inFlight).toBe(lists.running.length)
  for (const call of lists.running) expect(real.started).toContain(call)
  for (const call of lists.waiting) expect(real.started).not.toContain(call)
}

class Enters implements Command {
  readonly #bytes: number
  constructor(bytes: number) {
    this.#bytes = bytes
  }
  check = () => true
  run(lists: Lists, real: Parameters<Command['run']>[1]): void {
    const call: TestCall = { bytes: this.#bytes, isDone: false }
    const isFull =
      lists.waiting.length >= bounds.clientRequestsWaitingMax ||
      bytesOf(lists.waiting) + call.bytes > bounds.clientBytesWaitingMax
    const starts = lists.waiting.length === 0 && fits(lists, call)
    expect(real.admission.enter(call)).toBe(starts ? true : isFull ? null : false)
    if (starts) lists.running.push(call)
    else if (!isFull) lists.waiting.push(call)
    expectSameState(lists, real)
  }
  toString = () => `enter(${this.#bytes})`
}

class Leaves implements Command {
  readonly #place: number
  constructor(place: number) {
    this.#place = place
  }
  check = ({ running }: Readonly<Lists>) => running.length > 0
  run(lists: Lists, real: Parameters<Command['run']>[1]): void {
    const [call] = lists.running.splice(this.#place % lists.running.length, 1)
    drain(lists)
    real.admission.leave(call!)
    expectSameState(lists, real)
  }
  toString = () => `leave(${this.#place})`
}

/** The caller cancels a queued call, which must then be skipped. */
class Cancels implements Command {
  readonly #place: number
  constructor(place: number) {
    this.#place = place
  }
  check = ({ waiting }: Readonly<Lists>) => waiting.some(({ isDone }) => !isDone)
  run(lists: Lists): void {
    lists.waiting[this.#place % lists.waiting.length]!.isDone = true
  }
  toString = () => `give up(${this.#place})`
}

it('calls in flight and waiting calls are limited, and served in order', async () => {
  const commands = fc.commands(
    [
      fc.integer({ min: 1, max: 120 }).map((bytes) => new Enters(bytes)),
      fc.integer({ min: 1, max: 20 }).map((bytes) => new Enters(bytes)),
      fc.nat(9).map((place) => new Leaves(place)),
      fc.nat(9).map((place) => new Cancels(place)),
    ],
    { maxCommands: 60, size: 'max' },
  )
  await fc.assert(
    fc.property(commands, (list) => {
      fc.modelRun(() => {
        const started: TestCall[] = []
        const admission = new Admission<TestCall>(bounds, (call) => started.push(call))
        return { model: { running: [], waiting: [] }, real: { admission, started } }
      }, list)
    }),
    times(150, 65),
  )
})

it('the lowest open sequence is reported, or the next one if none is open', async () => {
  await fc.assert(
    fc.property(fc.array(fc.option(fc.nat(20)), { maxLength: 80 }), (steps) => {
      const sequences = new SequenceAllocator()
      const open: number[] = []
      let next = 1
      for (const place of steps) {
        if (place === null || open.length === 0) {
          expect(sequences.open()).toBe(next)
          open.push(next++)
        } else {
          const [settled] = open.splice(place % open.length, 1)
          sequences.settle(settled!)
        }
        expect(sequences.lowest).toBe(open[0] ?? next)
      }
    }),
    times(500, 66),
  )
})
