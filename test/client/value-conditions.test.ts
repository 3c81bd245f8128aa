// A condition on a value can fail although the value looks right. Unless the error says why, a retry loop never ends.
import grpc from '@grpc/grpc-js'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { encodeKey } from '../../src/client/data/keys.js'
import { explainEncodings } from '../../src/client/data/value-conditions.js'
import { encodeValue } from '../../src/client/data/values.js'
import { RawConditionError } from '../../src/client/errors.js'
import { type Codec, type ConditionFailedError, connect, type Holdfast } from '../../src/client/index.js'
import { table } from '../../src/client/tables/index.js'
import type { Version } from '../../src/common/base/ids.js'
import { loadDefinitions } from '../../src/common/grpc/proto-files.js'
import { type LocalCluster, startLocalCluster } from '../../src/testing/index.js'
import { CliHarness } from '../cli/harness.js'

const KEY = 'mode'
const IN_ANOTHER_RANGE = 'zone'
const users = table<{ id: number }>()('users', { key: ['id'] })
const bytesOf = (text: string) => new Uint8Array(Buffer.from(text))

let cluster: LocalCluster
let db: Holdfast

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  db = await connect({ endpoints: cluster.endpoints, timeout: '1m' })
  await db.cluster.split('t')
  await users.migrate(db)
})
afterAll(async () => {
  await db.close()
  await cluster.stop()
})

interface Expected {
  readonly ifValue: unknown
  readonly codec: Codec
}

const failureOf = (write: Promise<unknown>) =>
  write.then(
    () => expect.unreachable('the condition has held'),
    (error: ConditionFailedError) => error,
  )
const holdfast = (...argv: string[]) =>
  new CliHarness(connect).run([...argv, '-e', cluster.endpoints.join(), '--timeout', '1m'])

/** Every call that takes `ifValue`. Buckets, tables and the CLI have no such option, but tables can share a transaction. */
const CALLS: Record<string, (expected: Expected) => Promise<unknown>> = {
  put: (expected) => db.put(KEY, expected.ifValue, expected),
  delete: (expected) => db.delete(KEY, expected),
  expire: (expected) => db.expire(KEY, '1h', expected),
  'a put in a batch': (expected) => db.batch([{ put: KEY, value: expected.ifValue, ...expected }]),
  'a delete in a batch': (expected) => db.batch([{ delete: KEY, ...expected }]),
  'a check in a batch': (expected) => db.batch([{ check: KEY, ...expected }]),
  'a check in a batch across ranges': (expected) =>
    db.batch([
      { put: IN_ANOTHER_RANGE, value: 1 },
      { check: KEY, ...expected },
    ]),
  'a check in a transaction': (expected) => db.transaction((tx) => tx.check({ check: KEY, ...expected })),
  'a check in a transaction that writes to a table': (expected) =>
    db.transaction(async (tx) => {
      await users.in(tx).put({ id: 1 })
      tx.check({ check: KEY, ...expected })
    }),
}

/** How the key is written, the condition, and how the error describes the difference. */
const EQUAL_VALUES: [string, () => Promise<unknown>, Expected, string][] = [
  [
    "the CLI's text and the SDK's string",
    () => holdfast('put', KEY, 'idle'),
    { ifValue: 'idle', codec: 'msgpack' },
    'it is stored as utf8, and the condition has msgpack',
  ],
  [
    "the SDK's string and text",
    () => db.put(KEY, 'idle'),
    { ifValue: 'idle', codec: 'utf8' },
    'it is stored as msgpack, and the condition has utf8',
  ],
  [
    'JSON and MessagePack',
    () => db.put(KEY, { a: [1] }, { codec: 'json' }),
    { ifValue: { a: [1] }, codec: 'msgpack' },
    'it is stored as json, and the condition has msgpack',
  ],
  [
    'MessagePack and JSON',
    () => db.put(KEY, { a: [1] }),
    { ifValue: { a: [1] }, codec: 'json' },
    'it is stored as msgpack, and the condition has json',
  ],
  [
    'bytes and a Buffer in MessagePack',
    () => db.put(KEY, bytesOf('idle'), { codec: 'bytes' }),
    { ifValue: Buffer.from('idle'), codec: 'msgpack' },
    'it is stored as bytes, and the condition has msgpack',
  ],
  [
    "the CLI's JSON with spaces and the SDK's",
    () => holdfast('put', KEY, '{ "a": 1.0 }', '--codec', 'json'),
    { ifValue: { a: 1 }, codec: 'json' },
    'both are json, but their bytes differ',
  ],
  [
    'two orders of properties',
    () => db.put(KEY, { a: 1, b: 2 }),
    { ifValue: { b: 2, a: 1 }, codec: 'msgpack' },
    'both are msgpack, but their bytes differ',
  ],
]

describe.each(Object.entries(CALLS))('the error of %s', (_, call) => {
  it.each(EQUAL_VALUES)('says that only the encodings differ, for %s', async (_, store, expected, difference) => {
    await store()
    const { message } = await failureOf(call(expected))
    expect(message).toContain(`has the expected value, and only its encoding differs: ${difference}`)
    expect(message).toContain('use ifVersion')
  })

  it.each<[string, () => Promise<unknown>]>([
    ['another value', () => db.put(KEY, 'busy')],
    ['another value in another encoding', () => db.put(KEY, 'busy', { codec: 'utf8' })],
    ['no value', () => db.delete(KEY)],
  ])('does not blame the encoding if the key has %s', async (_, store) => {
    await store()
    const error = await failureOf(call({ ifValue: 'idle', codec: 'msgpack' }))
    expect(error).toMatchObject({ code: 'CONDITION_FAILED', message: expect.not.stringContaining('encoding') })
  })

  it('has no current value, because the caller has not asked for it', async () => {
    const { version } = await db.put(KEY, 'idle', { codec: 'utf8' })
    const { failed } = await failureOf(call({ ifValue: 'idle', codec: 'msgpack' }))
    expect(failed).toEqual([{ key: KEY, version }])
  })
})

it('with returnCurrent, the error has both the value and the advice', async () => {
  await holdfast('put', KEY, 'idle')
  const error = await failureOf(db.put(KEY, 'busy', { ifValue: 'idle', returnCurrent: true }))
  expect(error).toMatchObject({ current: { value: 'idle' }, message: expect.stringContaining('use ifVersion') })
})

it('the write succeeds if the caller follows the advice', async () => {
  await holdfast('put', KEY, 'idle')
  await db.put(KEY, 'busy', { ifVersion: (await db.getEntry(KEY))!.version })
  expect(await db.get(KEY)).toBe('busy')
})

it('does not blame the encoding if only another condition on the key has failed', async () => {
  await db.put(KEY, 'idle')
  const { message } = await failureOf(db.put(KEY, 'busy', { ifValue: 'idle', ifAbsent: true }))
  expect(message).not.toContain('encoding')
})

it('says so if raw bytes are equal, and only their codecs differ', async () => {
  await holdfast('put', KEY, 'idle')
  const ifValue = await db.get(KEY, { raw: true })
  const { message } = await failureOf(db.put(KEY, bytesOf('busy'), { ifValue, raw: true }))
  expect(message).toContain('has the expected bytes, but another encoding: it is stored as utf8')
})

it('does not call values equal that only share their bytes', async () => {
  await db.put(KEY, 1, { codec: 'json' })
  const { message } = await failureOf(db.put(KEY, 2, { ifValue: 49 }))
  expect(message).not.toContain('only its encoding differs')
})

it('names the codecs if the reply has no value, as after a retry', () => {
  const key = encodeKey(KEY)
  const error = new RawConditionError('it failed', [{ key, version: 7 as Version, codec: 'utf8', value: null }])
  const condition = { kind: 'value', key, codec: 'json', value: encodeValue('idle', 'json') } as const
  expect(explainEncodings(error, [condition]).message).toContain(
    'has another encoding: it is stored as utf8, and the condition has json',
  )
})

describe('a client in another language', () => {
  const key = Buffer.from(KEY)
  const conditionOn = (text: string, codec: string) => ({ value: { value: Buffer.from(text), codec } })

  function errorOf(method: string, request: object): Promise<grpc.ServiceError | null> {
    const { holdfast } = grpc.loadPackageDefinition(loadDefinitions('holdfast/v1/holdfast.proto'))
    const { v1 } = holdfast as unknown as { v1: Record<string, grpc.ServiceClientConstructor> }
    const client = new v1.KeyValue!(cluster.endpoints[0]!, grpc.credentials.createInsecure())
    return new Promise<grpc.ServiceError | null>((resolve) => client[method]!(request, resolve)).finally(() =>
      client.close(),
    )
  }

  describe.each<[string, (condition: object) => object]>([
    ['Put', (condition) => ({ key, value: key, condition })],
    ['Delete', (condition) => ({ key, condition })],
    ['Expire', (condition) => ({ key, condition })],
    ['Batch', (condition) => ({ operations: [{ check: { key, condition } }] })],
  ])('that calls %s', (method, requestOf) => {
    it('learns that the codecs differ', async () => {
      await holdfast('put', KEY, 'idle')
      const error = await errorOf(method, requestOf(conditionOn('idle', 'CODEC_BYTES')))
      expect(error?.details).toContain('has another encoding: it is stored as utf8, and the condition has bytes')
    })

    it('is told nothing of encodings if the codecs are the same', async () => {
      await holdfast('put', KEY, 'busy')
      const error = await errorOf(method, requestOf(conditionOn('idle', 'CODEC_UTF8')))
      expect(error?.details).toMatch(/a condition did not hold.* has version \d+$/)
    })
  })
})
