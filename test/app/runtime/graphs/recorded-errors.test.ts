import { describe, expect, it } from 'vitest'
import { consumer, entity, fn, graph, task } from '../../../../src/app/index.js'
import { messageOf } from '../../../../src/app/model/entity/calls/outcome.js'
import { encode } from '../../../../src/app/model/entity/values/values.js'
import { describeFailure, failureLines } from '../../../../src/app/model/workflow/errors/failure.js'
import { packError, unpackError } from '../../../../src/app/process/subprocess/protocol.js'
import { errorOf, scenario } from '../entities/fixtures.js'

const shards = 1
const aggregate = (...errors: unknown[]) => new AggregateError(errors, 'all failed')
const BOTH = /all failed.*east is down.*west is down/
const fail = (): never => {
  throw aggregate(new Error('east is down'), new TypeError('west is down'))
}

function cyclic(): Error {
  const error = aggregate(new Error('inner'))
  error.errors.push(error)
  return Object.assign(error, { cause: error })
}

function throwingGetter(): Error {
  return Object.defineProperty(new Error('outer', { cause: new Error('inner') }), 'code', { get: fail })
}

function wide(depth: number): Error {
  const members = Array<unknown>(1_000).fill(depth === 0 ? 'inner' : wide(depth - 1))
  return new AggregateError(members, `inner ${'€'.repeat(depth === 9 ? 100_000 : 300)}`, { cause: members[0] })
}

describe.each<[string, () => unknown, string]>([
  ['members', () => aggregate(new Error('a'), new Error('inner')), 'inner'],
  ['members that are not errors', () => aggregate(null, 7, { status: 503 }), '503'],
  ['members of a cause', () => new TypeError('fetch failed', { cause: aggregate(new Error('inner')) }), 'inner'],
  ['the cause of a member', () => aggregate(new Error('a', { cause: 'inner' })), 'inner'],
  ['the code of a member', () => aggregate(Object.assign(new Error(''), { code: 'ECONNREFUSED' })), 'ECONNREFUSED'],
  ['a member after a long one', () => aggregate(new Error('x'.repeat(9_000)), new Error('inner')), 'inner'],
  ['a cause after a long message', () => new Error('x'.repeat(9_000), { cause: 'inner' }), 'inner'],
  ['the number of omitted members', () => aggregate(...Array(25).fill('a')), '15 more'],
  ['the members of a cycle', cyclic, 'inner'],
  ['a cause beside a getter that throws', throwingGetter, 'inner'],
  ['the start of a huge tree', () => wide(9), 'inner'],
])('a recorded error keeps %s', (_, errorOf, expected) => {
  it('as text', () => {
    expect(messageOf(errorOf())).toContain(expected)
    expect(messageOf(errorOf()).length).toBeLessThanOrEqual(1_000)
  })

  it('as a failure, also from a subprocess', () => {
    for (const error of [errorOf(), unpackError(packError(errorOf()))]) {
      expect(failureLines(describeFailure(error)).join('\n')).toContain(expected)
      expect(encode(describeFailure(error)).length).toBeLessThan(32 * 1024)
    }
  })
})

describe('the members of an AggregateError', () => {
  it('are kept for a task, its catch and a function', () => {
    const any = task('any', { maxAttempts: 1 }, fail)
    const flow = graph('flow', { shards }, (w) => w.catch(w.run(any)))
    const failing = fn('failing', { shards }, fail)
    return scenario({ modules: [any, flow, failing] }, async ({ app }) => {
      const run = await app.start(flow)
      expect((await run.result()).message).toMatch(BOTH)
      expect((await run.describe()).steps[0]!.failure!.errors).toMatchObject([{ name: 'Error' }, { name: 'TypeError' }])
      expect(await errorOf(app.invoke(failing))).toMatch(BOTH)
    })
  })

  it('are kept for a command, a dead letter and a consumer', () => {
    const Box = entity(
      'box',
      { shards, initialState: () => ({}), events: { sent() {} } },
      {
        commands: {
          fail: (): void => fail(),
          forward(ctx): void {
            ctx.emit('sent')
            ctx.send(Box, 'other').fail()
          },
        },
      },
    )
    const reader = consumer('reader', { source: Box, partitions: 1, maxAttempts: 1 }, fail)
    return scenario({ modules: [Box, reader] }, async ({ app, cluster }) => {
      expect(await errorOf(app.entity(Box, 'a').fail())).toMatch(BOTH)
      await app.entity(Box, 'a').forward()
      await cluster.clock.sleep(3_000)
      const reasons = []
      for await (const { reason } of app.listDeadLetters(Box)) reasons.push(reason)
      expect(reasons).toEqual([expect.stringMatching(BOTH)])
      expect(JSON.stringify(await app.consumer(reader).status())).toMatch(BOTH)
    })
  })
})

it.each(['status', 'statusCode'])('w.catch gets the %s of an HTTP error, also from a child', (property) => {
  const request = fn('request', { shards, maxAttempts: 1 }, () => {
    throw Object.assign(new Error('Request failed'), { [property]: 429 })
  })
  const parent = graph('parent', { shards }, (w) => w.catch(w.child(request, undefined)))
  return scenario({ modules: [request, parent] }, async ({ app }) => {
    expect(await app.invoke(parent)).toMatchObject({ message: 'Request failed', status: 429 })
  })
})
