import grpc from '@grpc/grpc-js'
import loader from '@grpc/proto-loader'
import healthPackage from 'grpc-health-check'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { type ClusterStatus, type Holdfast, initCluster } from '../../src/client/index.js'
import { limits } from '../../src/common/base/limits.js'
import { WAIT } from '../support/wait.js'
import { codeOf, protoClient, protoWatch } from './proto-client.js'
import { ServerFixture, type TestNode, waitUntilServing } from './support.js'

const fixture = new ServerFixture()
let nodes: TestNode[] = []
let db: Holdfast
let status: ClusterStatus

beforeAll(async () => {
  nodes = await fixture.cluster(3, ['m'])
  db = await fixture.connect(nodes)
  status = await waitUntilServing(db, { nodes: 3, ranges: 3 })
})
afterAll(() => fixture.clear())

const bytes = (text: string): Buffer => Buffer.from(text)

describe('a client that knows one node and the .proto', () => {
  test('is served by every node, whichever one leads', async () => {
    for (const [i, node] of nodes.entries()) {
      const call = protoClient(node.client, fixture)
      // One key in each range: no node is certain to lead both, so some of these calls are forwarded.
      for (const name of [`a${i}`, `z${i}`]) {
        const put = await call('KeyValue', 'Put', { key: bytes(name), value: bytes('{"n":1}'), codec: 'CODEC_JSON' })
        expect(put.error).toBeNull()
        const { version } = put.reply as { version: string }
        for (const other of nodes) {
          const { reply } = await protoClient(other.client, fixture)('KeyValue', 'Get', { key: bytes(name) })
          expect(reply).toMatchObject({ entry: { value: bytes('{"n":1}'), codec: 2, version } })
        }
        expect(await db.getEntry(name)).toMatchObject({ value: { n: 1 }, codec: 'json', version: Number(version) })
      }
    }
    expect(status.ranges.every(({ leader }) => leader !== null)).toBe(true)
  })

  test('watches from a snapshot, and resumes from a cursor on another node', async () => {
    const span = { start: bytes('w/'), end: bytes('w0') }
    const follow = (node: TestNode, from: object) => {
      const results = protoWatch(node.client, { ...span, ...from })[Symbol.asyncIterator]()
      return async () => (await results.next()).value as { cursor: string }
    }
    const { version } = await db.put('w/1', 'x', { codec: 'utf8' })
    const first = await follow(nodes[0]!, { snapshot: true })()
    const entry = { key: bytes('w/1'), value: bytes('x'), version: String(version) }
    expect(first).toMatchObject({ snapshot: true, changes: [entry] })
    const next = follow(nodes[1]!, { cursor: first.cursor })
    await next()
    await db.delete('w/1')
    expect(await next()).toMatchObject({ changes: [{ key: bytes('w/1'), deleted: true }] })
    await expect(follow(nodes[2]!, { cursor: 'x' })()).rejects.toMatchObject({ code: grpc.status.INVALID_ARGUMENT })
  })

  test('writes nothing of a batch whose condition fails, and says why', async () => {
    const call = protoClient(nodes[2]!.client, fixture)
    const operations = ['n1', 'n2', 'n3'].map((name) => ({ put: { key: bytes(name), value: bytes('x') } }))
    expect((await call('KeyValue', 'Batch', { operations })).error).toBeNull()
    const again = [{ check: { key: bytes('n1'), condition: { absent: true } } }, { delete: { key: bytes('n2') } }]
    const rejected = await call('KeyValue', 'Batch', { operations: again })
    expect(rejected.error?.code).toBe(grpc.status.FAILED_PRECONDITION)
    expect(codeOf(rejected)).toBe('CONDITION_FAILED')
    expect(rejected.error?.details).toMatch(/nothing was written: "n1" has version \d+$/)
    expect(rejected.error?.metadata.get('holdfast-may-have-been-applied')).toEqual(['false'])
    expect(await db.getEntry('n2')).toBeDefined()
  })

  test('deletes a key', async () => {
    const call = protoClient(nodes[2]!.client, fixture)
    await db.put('deleted', 1)
    expect((await call('KeyValue', 'Delete', { key: bytes('deleted') })).reply).toMatchObject({ deleted: true })
    expect(await db.get('deleted')).toBeUndefined()
  })

  test('writes 10,000 keys in one batch, and counts them', async () => {
    const call = protoClient(nodes[2]!.client, fixture)
    const operations = Array.from({ length: 10_000 }, (_, n) => ({
      put: { key: bytes(`~many/${n}`), value: bytes('v') },
    }))
    expect((await call('KeyValue', 'Batch', { operations })).reply).toHaveProperty('version')
    expect(await db.count({ prefix: '~many/' })).toBe(10_000)
    const span = { start: bytes('~many/1'), end: bytes('~many/2'), countOnly: true }
    expect((await call('KeyValue', 'Scan', span)).reply).toMatchObject({ count: '1111' })
    await db.deleteRange({ prefix: '~many/' })
  })

  test('sets and removes the TTL of a key', async () => {
    const call = protoClient(nodes[2]!.client, fixture)
    const key = bytes('login')
    await db.put('login', 1)
    expect((await call('KeyValue', 'Expire', { key, ttlMs: 60_000 })).reply).toMatchObject({ updated: true })
    expect(await db.getEntry('login')).toHaveProperty('expiresAt')
    expect(codeOf(await call('KeyValue', 'Expire', { key, condition: { version: 1 } }))).toBe('CONDITION_FAILED')
    await call('KeyValue', 'Expire', { key })
    expect(await db.getEntry('login')).not.toHaveProperty('expiresAt')
    await db.delete('login')
  })

  test('increments alone and in a batch, but not beyond the safe integers', async () => {
    const call = protoClient(nodes[2]!.client, fixture)
    const [seven, less] = [
      { key: bytes('sum'), by: 7, codec: 'CODEC_JSON' },
      { key: bytes('sum'), by: '-9007199254740991' },
    ]
    expect((await call('KeyValue', 'Increment', seven)).reply).toMatchObject({ value: '7' })
    expect((await call('KeyValue', 'Batch', { operations: [{ increment: less }] })).reply).toMatchObject({
      results: ['-9007199254740984'],
    })
    expect(codeOf(await call('KeyValue', 'Increment', less))).toBe('INVALID_ARGUMENT')
    expect(await db.get('sum')).toBe(-9_007_199_254_740_984)
  })

  test('scans several ranges page by page', async () => {
    const call = protoClient(nodes[2]!.client, fixture)
    for (const key of ['l1', 'm1', 'm2']) await db.put(key, 'x')
    const found: string[] = []
    let start = bytes('l')
    for (;;) {
      const page = { start, end: bytes('n'), limit: 1 }
      const { reply, error } = await call('KeyValue', 'Scan', page)
      expect(error).toBeNull()
      const { entries, next } = reply as { entries: { key: Buffer }[]; next?: Buffer }
      found.push(...entries.map(({ key }) => key.toString()))
      if (next === undefined || next === null) break
      start = next
    }
    expect(found).toEqual(['l1', 'm1', 'm2'])
  })

  test('gets no next page if nothing of the requested span is left', async () => {
    const call = protoClient(nodes[0]!.client, fixture)
    for (const name of ['l1', 'l2']) await call('KeyValue', 'Put', { key: bytes(name) })
    for (const reverse of [false, true]) {
      const { reply, error } = await call('KeyValue', 'Scan', {
        start: bytes('l1'),
        end: bytes('l2\0'),
        limit: 2,
        reverse,
      })
      expect(error).toBeNull()
      expect([(reply as { entries: unknown[] }).entries.length, reply.next]).toEqual([2, undefined])
    }
    const empty = await call('KeyValue', 'Scan', { start: bytes('l'), end: bytes('l') })
    expect([empty.error, empty.reply]).toEqual([null, {}])
  })

  test("is served by a node that can't reach its own announced address", async () => {
    const alone = await fixture.node()
    await alone.start({ advertise: '127.0.0.1:1' })
    await initCluster(alone.client)
    const call = protoClient(alone.client, fixture)
    await expect.poll(async () => (await call('KeyValue', 'Put', { key: bytes('k') })).error).toBeNull()
    expect((await call('KeyValue', 'Get', { key: bytes('k') })).reply).toMatchObject({ entry: { key: bytes('k') } })
    await alone.stop()
  })

  test("can't get more values at once than fit into a message; the SDK requests them in parts", async () => {
    const value = Buffer.alloc(limits.valueBytesMax, 'x')
    const call = protoClient(nodes[0]!.client, fixture)
    await call('KeyValue', 'Put', { key: bytes('large'), value })
    const answer = await call('KeyValue', 'GetMany', { keys: Array.from({ length: 200 }, () => bytes('large')) })
    expect([codeOf(answer), answer.error?.details]).toEqual(['TOO_LARGE', expect.stringContaining('ask for less')])
    const all = await db.getMany<Uint8Array>(['large', 'none', 'large', 'large', 'large', 'large', 'large'])
    expect(all.map((each) => each?.length)).toEqual([1, 0, 1, 1, 1, 1, 1].map((n) => n * value.length || undefined))
  })

  test('splits a range, and gets the status of the node', async () => {
    const call = protoClient(nodes[1]!.client, fixture)
    const { reply } = await call('Admin', 'Split', { key: bytes('t') })
    expect(Number((reply as { range: string }).range)).toBeGreaterThan(3)
    const own = (await call('Admin', 'Status', {})).reply.status as { node: { node: string }; nodes: unknown[] }
    expect(own.node.node).toBe(String(nodes[1]!.id))
    expect(own.nodes).toHaveLength(3)
  })

  test('transfers the leadership of a range through any node, or gets an error with the reason', async () => {
    const call = protoClient(nodes[1]!.client, fixture)
    const { id, leader, replicas } = (await db.cluster.ranges()).at(-1)!
    const to = replicas.find((node) => node !== leader)!
    // A node with slow syncs may take longer than the half second for which a leader waits: then the caller must try
    // again.
    await vi.waitUntil(async () => {
      const answer = await call('Admin', 'TransferLeader', { range: id, node: to })
      if (answer.error !== null) expect(codeOf(answer)).toMatch(/^(OUTCOME_UNKNOWN|UNAVAILABLE)$/)
      return answer.error === null && (await db.cluster.status()).ranges.find((range) => range.id === id)?.leader === to
    }, WAIT)
    const nobody = await call('Admin', 'TransferLeader', { range: id, node: 99 })
    expect(codeOf(nobody)).toBe('FAILED_PRECONDITION')
    expect(nobody.error?.details).toContain(`node 99 holds no voter of range ${id}`)
    const unknown = await call('Admin', 'TransferLeader', { range: 999, node: 1 })
    expect(codeOf(unknown)).toBe('NOT_FOUND')
    expect(unknown.error?.details).toContain('there is no range 999')
  })

  test('applies a batch that spans ranges with one version', async () => {
    const operations = [
      { put: { key: bytes('a'), value: bytes('x') } },
      { put: { key: bytes('p'), value: bytes('x') } },
    ]
    const answer = await protoClient(nodes[0]!.client, fixture)('KeyValue', 'Batch', { operations })
    expect(answer.error).toBeFalsy()
    const [first, second] = [await db.getEntry('a'), await db.getEntry('p')]
    expect(second).toEqual({ ...first, key: 'p' })
  })

  test('gets errors for invalid input with name and value', async () => {
    const call = protoClient(nodes[0]!.client, fixture)
    const key = bytes('k')
    const cases: [string, object, string, RegExp][] = [
      ['Put', { value: key }, 'INVALID_ARGUMENT', /the key is empty/],
      ['Get', { key: Buffer.alloc(4_093) }, 'TOO_LARGE', /4093 bytes, expected at most 4092/],
      ['Put', { key, value: Buffer.alloc(1_048_577) }, 'TOO_LARGE', /1048577 bytes, expected at most 1048576/],
      [
        'Put',
        { key, condition: { version: '18446744073709551615' } },
        'INVALID_ARGUMENT',
        /expected an integer below 2\^53/,
      ],
      ['Put', { key, value: bytes('{not'), codec: 'CODEC_JSON' }, 'INVALID_ARGUMENT', /not valid json: .*JSON/],
      [
        'Put',
        { key, value: Buffer.of(0xdd, 255, 255, 255, 255), codec: 'CODEC_MSGPACK' },
        'INVALID_ARGUMENT',
        /truncated/,
      ],
      [
        'Batch',
        { operations: [{ put: { key, value: Buffer.of(255), codec: 'CODEC_UTF8' } }] },
        'INVALID_ARGUMENT',
        /not valid utf8: it is not UTF-8/,
      ],
      ['Put', { key, keyType: 'KEY_TYPE_TUPLE' }, 'INVALID_ARGUMENT', /the key is not a valid tuple/],
      ['Scan', { start: key, limit: '9007199254740993' }, 'INVALID_ARGUMENT', /9007199254740993|below 2\^53/],
      ['Scan', { start: bytes('b'), end: bytes('a') }, 'INVALID_ARGUMENT', /reversed/],
      [
        'Batch',
        { operations: Array.from({ length: 18_000 }, () => ({ delete: { key } })) },
        'TOO_LARGE',
        /18000 writes .* at most 4194304/,
      ],
    ]
    for (const [method, request, code, message] of cases) {
      const answer = await call('KeyValue', method, request)
      expect([codeOf(answer), answer.error?.details]).toEqual([code, expect.stringMatching(message)])
    }
  })

  test('gets an immediate error from a node without a cluster', async () => {
    const lonely = await fixture.node()
    await lonely.start()
    const call = protoClient(lonely.client, fixture)
    for (const answer of [await call('KeyValue', 'Get', { key: bytes('k') }), await call('Admin', 'Status', {})]) {
      expect(codeOf(answer)).toBe('UNAVAILABLE')
      expect(answer.error?.details).toContain('run `holdfast init`')
    }
    await lonely.stop()
  })

  test('learns from health and reflection which services the node has', async () => {
    const health = grpc.loadPackageDefinition(loader.loadSync(healthPackage.protoPath))
    const { v1 } = (health.grpc as unknown as { health: { v1: Record<string, grpc.ServiceClientConstructor> } }).health
    const client = new v1.Health!(nodes[0]!.client, grpc.credentials.createInsecure())
    fixture.onCleanup(async () => client.close())
    const check = client.Check as unknown as (request: object, done: (error: unknown, reply: unknown) => void) => void
    const answer = await new Promise((resolve) => {
      check.call(client, { service: 'holdfast.v1.KeyValue' }, (error, reply) => resolve(error ?? reply))
    })
    expect(answer).toMatchObject({ status: 1 })

    const asIs = (sent: Buffer): Buffer => sent
    const path = '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo'
    const call = client.makeBidiStreamRequest(path, asIs, asIs)
    const listing = new Promise<Buffer>((resolve) => call.once('data', resolve).on('error', () => {}))
    call.write(Buffer.from([0x3a, 1, 0x2a]))
    const listed = await listing
    for (const name of ['KeyValue', 'Admin', 'Stream']) expect(listed.includes(`holdfast.v1.${name}`)).toBe(true)
    call.cancel()
  })
})
