import grpc from '@grpc/grpc-js'
import loader from '@grpc/proto-loader'
import healthPackage from 'grpc-health-check'
import { afterEach, describe, expect, test, vi } from 'vitest'
import { init } from '../../../src/client/grpc/connector.js'
import { HoldfastError } from '../../../src/common/base/errors.js'
import type { RangeId, Version } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { loadDefinitions } from '../../../src/common/grpc/proto-files.js'
import type { Entry } from '../../../src/common/protocol/generated/holdfast.js'
import type { UnaryHandler } from '../../../src/server/api/unary/handlers.js'
import { CLUSTER, fakeNode, Mailbox, NODE, serve, unaryCall } from './support.js'

const cleanups: (() => unknown)[] = []
afterEach(async () => {
  for (const end of cleanups.splice(0).reverse()) await end()
})

async function start(unary: Partial<UnaryHandler>, init?: Parameters<typeof fakeNode>[0]['init']) {
  const server = await serve(fakeNode({ unary, ...(init === undefined ? {} : { init }) }).handler)
  cleanups.push(() => server.close(0))
  return server
}

interface CallResult {
  readonly error: grpc.ServiceError | null
  readonly reply: Record<string, unknown>
}

/** A client that uses only the .proto files, like clients in other languages. */
function protoClient(address: string, service: 'KeyValue' | 'Admin') {
  const loaded = grpc.loadPackageDefinition(loadDefinitions('holdfast/v1/holdfast.proto'))
  const { v1 } = loaded.holdfast as unknown as { v1: Record<string, grpc.ServiceClientConstructor> }
  const client = new v1[service]!(address, grpc.credentials.createInsecure())
  cleanups.push(() => client.close())
  return (method: string, request: object, options: grpc.CallOptions = {}): Promise<CallResult> =>
    new Promise((resolve) => {
      const call = client[method] as unknown as (
        request: object,
        options: grpc.CallOptions,
        done: (error: grpc.ServiceError | null, reply: Record<string, unknown>) => void,
      ) => void
      call.call(client, request, options, (error, reply) => resolve({ error, reply: reply ?? {} }))
    })
}

const entry: Entry = {
  key: Buffer.from('k'),
  value: Buffer.from('{}'),
  codec: 'json',
  version: (2 ** 52) as Version,
  expiresAtMs: 1_800_000_000_000,
}

describe('a client generated from the .proto', () => {
  const k = Buffer.from('k')
  const version = 7 as Version
  const value = { value: k, codec: 'utf8' }
  const wire = { key: k, value: Buffer.from('{}'), codec: 2, version: '4503599627370496', expiresAtMs: '1800000000000' }

  /** For each call: what a client sends, what the handler receives and returns, and the reply that the client gets. */
  const calls = [
    {
      call: 'KeyValue.Get',
      handler: 'get',
      sent: { key: k },
      received: { keyType: 'raw', key: k, weak: null },
      returned: { entry },
      reply: { entry: wire },
    },
    {
      call: 'KeyValue.GetMany',
      handler: 'getMany',
      sent: { keyType: 'KEY_TYPE_TUPLE', keys: [k, k] },
      received: { keyType: 'tuple', keys: [k, k], weak: null },
      returned: { results: [{ entry }, { entry: null }] },
      reply: { results: [{ entry: wire }, {}] },
    },
    {
      call: 'KeyValue.Put',
      handler: 'put',
      sent: { key: k, value: k, codec: 'CODEC_UTF8', condition: { version: '9' }, ttlMs: 500 },
      received: { keyType: 'raw', key: k, ...value, condition: { kind: 'version', version: 9 }, ttlMs: 500 },
      returned: { version },
      reply: { version: '7' },
    },
    {
      call: 'KeyValue.Delete',
      handler: 'delete',
      sent: { key: k, condition: { absent: true } },
      received: { keyType: 'raw', key: k, condition: { kind: 'absent', absent: true } },
      returned: { version, deleted: true },
      reply: { version: '7', deleted: true },
    },
    {
      call: 'KeyValue.Batch',
      handler: 'batch',
      sent: {
        operations: [
          { put: { key: k, value: k, codec: 3 } },
          { delete: { key: k } },
          { check: { key: k, condition: { value: { value: k, codec: 1 } } } },
          { increment: { key: k, by: -3, ttlMs: 60 } },
        ],
      },
      received: {
        keyType: 'raw',
        operations: [
          { kind: 'put', key: k, value: k, codec: 'msgpack', ttlMs: null },
          { kind: 'delete', key: k },
          { kind: 'check', key: k, condition: { kind: 'value', ...value } },
          { kind: 'increment', key: k, by: -3, codec: 'msgpack', ttlMs: 60 },
        ],
      },
      returned: { version, results: [2] },
      reply: { version: '7', results: ['2'] },
    },
    {
      call: 'KeyValue.Increment',
      handler: 'increment',
      sent: { key: k, by: 5 },
      received: { keyType: 'raw', key: k, by: 5, codec: 'msgpack', ttlMs: null },
      returned: { version, value: -7 },
      reply: { version: '7', value: '-7' },
    },
    {
      call: 'KeyValue.Scan',
      handler: 'scan',
      sent: {
        start: k,
        end: Buffer.from('m'),
        reverse: true,
        keysOnly: true,
        weak: { kind: 'KIND_STALE', maxStaleMs: 250 },
      },
      received: {
        keyType: 'raw',
        start: k,
        end: Buffer.from('m'),
        reverse: true,
        countOnly: false,
        limit: 0,
        keysOnly: true,
        weak: { kind: 'stale', maxStaleMs: 250 },
      },
      returned: { entries: [entry], next: Buffer.from('l') },
      reply: { entries: [wire], next: Buffer.from('l') },
    },
    {
      call: 'Admin.Split',
      handler: 'split',
      sent: { key: k },
      received: { keyType: 'raw', key: k },
      returned: { range: 12 as RangeId },
      reply: { range: '12' },
    },
    {
      call: 'Admin.TransferLeader',
      handler: 'transferLeader',
      sent: { range: 12, node: 3 },
      received: { range: 12, node: 3 },
      returned: {},
      reply: {},
    },
  ]

  test.each(calls)(
    '$call decodes its request and encodes its reply',
    async ({ call, handler, sent, received, returned, reply }) => {
      const handle = vi.fn(async (_request: unknown) => returned)
      const { address } = await start({ [handler]: handle })
      const [service, method] = call.split('.') as ['KeyValue' | 'Admin', string]
      expect(await protoClient(address, service)(method, sent)).toMatchObject({ error: null, reply })
      expect(handle.mock.calls.map(([request]) => request)).toEqual([received])
    },
  )

  test('gets the status of a node', async () => {
    const status = {
      cluster: CLUSTER,
      node: NODE,
      nodes: [NODE],
      replicas: [],
      catchingUp: [],
      lostFiles: [],
      isDiskFull: false,
      softwareVersion: null,
      diskFreeBytes: null,
      requests: null,
      transactions: null,
      replicationFactor: 3,
      clocks: null,
      uptimeMs: 5,
      writeBufferBytes: 6,
      walBytes: 7,
      security: null,
    }
    const { address } = await start({ status: async () => ({ status }) })
    const { reply } = await protoClient(address, 'Admin')('Status', {})
    expect(reply.status).toMatchObject({ cluster: CLUSTER, node: { pid: '3' }, uptimeMs: '5', walBytes: '7' })
  })

  test('passes on its deadline, or gets the default one', async () => {
    const deadlines: number[] = []
    const { address } = await start({
      get: async (_, call) => {
        deadlines.push(call.timeout)
        return { entry: null }
      },
    })
    const call = protoClient(address, 'KeyValue')
    await call('Get', { key: Buffer.from('k') })
    expect(
      (await call('Get', { key: Buffer.from('k') }, { deadline: Date.now() + 60_000 })).reply.entry ?? null,
    ).toBeNull()
    expect(deadlines[0]).toBe(limits.defaultTimeoutMs)
    expect(deadlines[1]).toBeGreaterThan(limits.defaultTimeoutMs)
    expect(deadlines[1]).toBeLessThanOrEqual(60_000)
  })

  test('aborts the call in the node when it cancels', async () => {
    const signals = new Mailbox<AbortSignal>()
    const aborted = new Mailbox<number>()
    const { address } = await start({
      get: (_, call) => {
        signals.put(call.signal)
        return new Promise((resolve) => {
          call.signal.addEventListener('abort', () => {
            aborted.put(1)
            resolve({ entry: null })
          })
        })
      },
    })
    const client = new grpc.Client(address, grpc.credentials.createInsecure())
    cleanups.push(() => client.close())
    const asIs = (bytes: Buffer): Buffer => bytes
    const request = Buffer.from([0x12, 1, 0x6b])
    const call = client.makeUnaryRequest('/holdfast.v1.KeyValue/Get', asIs, asIs, request, () => {})
    await signals.count(1)
    call.cancel()
    await aborted.count(1)
  })
})

describe('an error', () => {
  test.each([
    [new HoldfastError('CONDITION_FAILED', 'version is 3'), grpc.status.FAILED_PRECONDITION, 'false', undefined],
    [new HoldfastError('OUTCOME_UNKNOWN', 'connection lost'), grpc.status.UNKNOWN, 'true', undefined],
    [new HoldfastError('OVERLOADED', 'full', { retryAfterMs: 12.5 }), grpc.status.RESOURCE_EXHAUSTED, 'false', '13'],
    [new Error('100% wrong \ud800 half a character'), grpc.status.INTERNAL, 'true', undefined],
  ])(
    'reaches the caller with its code and whether the write may have been applied: %s',
    async (thrown, code, applied, retry) => {
      const { address } = await start({ get: async () => Promise.reject(thrown) })
      const { error } = await protoClient(address, 'KeyValue')('Get', { key: Buffer.from('k') })
      expect(error?.code).toBe(code)
      expect(error?.metadata.get('holdfast-code')).toEqual([thrown instanceof HoldfastError ? thrown.code : 'INTERNAL'])
      expect(error?.metadata.get('holdfast-may-have-been-applied')).toEqual([applied])
      expect(error?.metadata.get('holdfast-retry-after-ms')).toEqual(retry === undefined ? [] : [retry])
      expect(error?.details).toContain(thrown.message.slice(0, 5))
    },
  )

  const k = Buffer.from('k')
  test.each([
    ['Get', {}, 'INVALID_ARGUMENT', 'the key is empty, expected at least one byte'],
    ['Get', { key: Buffer.alloc(4_093) }, 'TOO_LARGE', 'the key has 4093 bytes, expected at most 4092'],
    ['Get', { keyType: 5, key: k }, 'INVALID_ARGUMENT', 'GetRequest.key_type is 5, expected 0 to 1'],
    ['GetMany', {}, 'INVALID_ARGUMENT', 'there are no keys, expected 1 or more'],
    [
      'Put',
      { key: k, value: Buffer.alloc(1_048_577) },
      'TOO_LARGE',
      'the value has 1048577 bytes, expected at most 1048576',
    ],
    ['Put', { key: k, codec: 9 }, 'INVALID_ARGUMENT', 'PutRequest.codec is 9, expected 0 to 3'],
    [
      'Put',
      { key: k, condition: { version: '9007199254740992' } },
      'INVALID_ARGUMENT',
      'is 9007199254740992, expected an integer below 2^53',
    ],
    ['Put', { key: k, condition: {} }, 'INVALID_ARGUMENT', 'Condition.kind is missing or not known'],
    ['Put', { key: k, condition: { absent: false } }, 'INVALID_ARGUMENT', 'Condition.absent is false, expected true'],
    ['Batch', {}, 'INVALID_ARGUMENT', 'there are no operations, expected 1 or more'],
    ['Batch', { operations: [{}] }, 'INVALID_ARGUMENT', 'Operation.kind is missing or not known'],
    ['Batch', { operations: [{ check: { key: k } }] }, 'INVALID_ARGUMENT', 'Check.condition is missing'],
    [
      'Batch',
      { operations: Array.from({ length: 35_000 }, () => ({ delete: { key: k } })) },
      'TOO_LARGE',
      'there are 35000 operations, expected at most 34768',
    ],
    [
      'Batch',
      { operations: Array.from({ length: 5 }, () => ({ put: { key: k, value: Buffer.alloc(900_000) } })) },
      'TOO_LARGE',
      'the batch has 4500005 bytes, expected at most 4194304',
    ],
    [
      'Scan',
      { start: Buffer.from('b'), end: Buffer.from('a') },
      'INVALID_ARGUMENT',
      'the span is reversed: start 0x62 is after end 0x61',
    ],
    ['Scan', { limit: '1001' }, 'INVALID_ARGUMENT', 'limit is 1001, expected at most 1000'],
  ])('says what is wrong with a request: %s %#', async (method, request, code, message) => {
    const { address } = await start({})
    const { error } = await protoClient(address, 'KeyValue')(method, request)
    expect(error?.metadata.get('holdfast-code')).toEqual([code])
    expect(error?.details).toContain(message)
  })

  test('is returned for bytes that are not a valid message', async () => {
    const { address } = await start({})
    const answer = unaryCall(address, '/holdfast.v1.KeyValue/Get', Buffer.from([0x12, 99]))
    await expect(answer).rejects.toMatchObject({
      details: 'the message is malformed: field 2 needs 99 bytes, 0 are left',
    })
  })

  test('ends the call if the result becomes larger than any message, and frees the partial result', async () => {
    let held = 0
    const getMany: UnaryHandler['getMany'] = async (_, { hold }) => {
      for (;;) {
        hold(limits.valueBytesMax)
        held += 1
      }
    }
    const { address, stats } = await start({ getMany })
    const { error } = await protoClient(address, 'KeyValue')('GetMany', { keys: [Buffer.from('k')] })
    expect(error?.metadata.get('holdfast-code')).toEqual(['TOO_LARGE'])
    expect(error?.details).toMatch(/has 5242880 bytes or more, and a message holds 5177344: ask for less/)
    expect(held).toBe(4)
    await expect.poll(() => stats().requestBytes).toBe(0)
  })

  test('says that a result is larger than a message', async () => {
    const value = Buffer.alloc(limits.valueBytesMax)
    const { address } = await start({
      getMany: async () => ({ results: Array.from({ length: 6 }, () => ({ entry: { ...entry, value } })) }),
    })
    const { error } = await protoClient(address, 'KeyValue')('GetMany', { keys: [Buffer.from('k')] })
    expect(error?.metadata.get('holdfast-code')).toEqual(['TOO_LARGE'])
  })
})

describe('init', () => {
  test('asks the node and returns its answer', async () => {
    const requests: unknown[] = []
    const { address } = await start({}, async (request) => {
      requests.push(request)
      return { cluster: CLUSTER, nodes: [NODE], created: true }
    })
    expect(await init(address)).toEqual({ cluster: CLUSTER, nodes: [NODE], created: true })
    await init(address, { replicas: 3, splitAt: ['\x00\x00\x00\x10m' as never] })
    expect(requests).toEqual([
      { replicas: null, splitAt: [] },
      { replicas: 3, splitAt: ['\x00\x00\x00\x10m'] },
    ])
  })

  test('rejects split keys that are too large in total', async () => {
    const { address } = await start({}, async () => ({ cluster: CLUSTER, nodes: [NODE], created: true }))
    const splitKeys = (count: number) => Array.from({ length: count }, () => '\x00'.repeat(limits.keyBytesMax) as never)
    await init(address, { splitAt: splitKeys(512) })
    await expect(init(address, { splitAt: splitKeys(513) })).rejects.toMatchObject({
      code: 'TOO_LARGE',
      message: expect.stringContaining('the list of split keys has 2101248 bytes, expected at most 2097152'),
    })
  })

  test('rejects with the code and the address', async () => {
    const { address } = await start({}, () => Promise.reject(new HoldfastError('WRONG_CLUSTER', 'taken')))
    await expect(init(address)).rejects.toMatchObject({ code: 'WRONG_CLUSTER', message: `${address}: taken` })
    const { code, message } = await init(['127.0.0.1:1', '127.0.0.1:2']).catch((error) => error)
    expect([code, message]).toEqual(['UNAVAILABLE', expect.stringMatching(/^127\.0\.0\.1:1: .*; 127\.0\.0\.1:2: /)])
  })

  test('asks only the first node that can be reached', async () => {
    const { address } = await start({}, () => Promise.reject(new HoldfastError('UNAVAILABLE', 'not now')))
    const other = await start({}, async () => ({ cluster: CLUSTER, nodes: [NODE], created: true }))
    expect(await init(['127.0.0.1:1', other.address])).toEqual({ cluster: CLUSTER, nodes: [NODE], created: true })
    await expect(init([address, other.address])).rejects.toMatchObject({ message: `${address}: not now` })
  })

  test('without an answer has an unknown outcome', async () => {
    const never = new Promise<never>(() => {})
    const { address } = await start({}, () => never)
    await expect(init(address, { timeoutMs: 20 })).rejects.toMatchObject({
      code: 'OUTCOME_UNKNOWN',
      message: expect.stringMatching(/may have been created.*Run init again against the same node/),
      mayHaveBeenApplied: true,
    })
    const requests = new Mailbox<string>()
    const lost = await start({}, () => {
      requests.put('init')
      return never
    })
    const answer = expect(init(lost.address)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
    await requests.count(1)
    await lost.close(0)
    await answer
  })
})

describe('standard gRPC services', () => {
  test('health returns SERVING for each service', async () => {
    const { address } = await start({})
    const loaded = grpc.loadPackageDefinition(loader.loadSync(healthPackage.protoPath))
    const { v1 } = (loaded.grpc as unknown as { health: { v1: Record<string, grpc.ServiceClientConstructor> } }).health
    const client = new v1.Health!(address, grpc.credentials.createInsecure())
    cleanups.push(() => client.close())
    for (const service of ['', 'holdfast.v1.KeyValue', 'holdfast.v1.Admin', 'holdfast.v1.Stream']) {
      const status = await new Promise((resolve, reject) => {
        const check = client.Check as unknown as (
          request: object,
          done: (error: unknown, reply: unknown) => void,
        ) => void
        check.call(client, { service }, (error, reply) => (error === null ? resolve(reply) : reject(error)))
      })
      expect(status).toMatchObject({ status: 1 })
    }
  })

  test('reflection lists the services and returns their file', async () => {
    const { address } = await start({})
    const client = new grpc.Client(address, grpc.credentials.createInsecure())
    cleanups.push(() => client.close())
    const asIs = (bytes: Buffer): Buffer => bytes
    const path = '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo'
    const call = client.makeBidiStreamRequest(path, asIs, asIs)
    const answers = new Mailbox<Buffer>()
    call.on('data', (bytes: Buffer) => answers.put(bytes))
    call.on('error', () => {})
    call.write(Buffer.from([0x3a, 1, 0x2a]))
    const symbol = Buffer.from('holdfast.v1.KeyValue')
    call.write(Buffer.concat([Buffer.from([0x22, symbol.length]), symbol]))
    const [services, file] = await answers.count(2)
    for (const name of ['holdfast.v1.KeyValue', 'holdfast.v1.Admin', 'holdfast.v1.Stream']) {
      expect(services!.includes(name)).toBe(true)
    }
    expect(file!.includes('GetManyRequest')).toBe(true)
    call.cancel()
  })
})
