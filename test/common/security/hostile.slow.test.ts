import { once } from 'node:events'
import http2 from 'node:http2'
import { text } from 'node:stream/consumers'
import tls from 'node:tls'
import { Packr } from 'msgpackr'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { graph, task } from '../../../src/app/index.js'
import { hash } from '../../../src/app/model/entity/rows.js'
import { encode } from '../../../src/app/model/entity/values/values.js'
import { encodeKey } from '../../../src/client/data/keys.js'
import { deployKeys } from '../../../src/common/base/app-keys.js'
import type { Dialer } from '../../../src/common/grpc/dialer.js'
import { parseAddress } from '../../../src/common/process/addresses.js'
import { freeAddress } from '../../server/support.js'
import { WAIT } from '../../support/wait.js'
import { Box, TlsFixture, waiting } from './fixture.js'
import { DISCONNECTED, frameFor, methods, STREAM, send, sendToHost } from './wire.js'

const fixture = new TlsFixture()
const ran: string[] = []
const greet = task('greet', (_, name: string) => ran.push(`greet ${name}`))
const payOut = task('payOut', (_, name: string) => ran.push(`pay ${name}`))
const greeting = graph('greeting', (w, name: string) => w.run(greet, name))
let host: Awaited<ReturnType<TlsFixture['open']>>
let address: string
let eve: Dialer

beforeAll(async () => {
  await fixture.start(1, { eve: ['call:app/*', 'view:app/box'], ops: ['admin'] })
  address = await freeAddress()
  const modules = [Box, waiting, greeting, greet, payOut]
  host = await fixture.open(await fixture.as('host-app'), { modules, listen: address, http: '127.0.0.1:0' })
  eve = await fixture.dialer('user-eve')
})
afterAll(() => fixture.clear())

/** Retries while the server cannot refresh its permissions in time. */
const retryUnavailable = (attempt: () => Promise<string>) =>
  vi.waitUntil(() => attempt().then((code) => code !== 'UNAVAILABLE' && code), WAIT)

/** These write references, so that a few bytes stand for a cycle, or for a tree of any size. */
const linking = {
  values: new Packr({ structuredClone: true, useRecords: false }),
  frames: new Packr({ structuredClone: true }),
}
const cycle: unknown[] = []
cycle.push(cycle)
const tree = Array.from({ length: 12 }).reduce((part) => [part, part], 0)

const QUERY = { op: 'query', type: 'box', id: 'x', view: 'n', caller: null, args: encode([]), isStale: false }
const requestFrame = (request: object, number: unknown = 1, packer?: Packr) =>
  frameFor(host.host, ['request', number, request, 1], packer)
const callRequest = (call: object) => ({
  op: 'calls',
  type: 'box',
  id: 'x',
  calls: [{ id: 'c', issuedAt: host.nowMs(), name: 'add', caller: null, args: encode([]), ...call }],
})

// Keep this list to ten cases, because the logger rate-limits further rejections.
it.each<[string, () => Buffer]>([
  ['a cyclic request id', () => requestFrame(QUERY, cycle, linking.frames)],
  ['a request id that is not a number', () => requestFrame(QUERY, [[1]])],
  ['a million items', () => frameFor(host.host, ['ping', Array(1_000_000).fill([])])],
  ['trailing bytes', () => Buffer.concat([requestFrame(QUERY), Buffer.of(0)])],
])('a host disconnects on a frame with %s, logs one line, and keeps serving', async (_, frame) => {
  const before = fixture.hostLines.all.length
  expect(await retryUnavailable(() => sendToHost(eve, address, frame()))).toBe(DISCONNECTED)
  expect(fixture.hostLines.all.slice(before).filter((line) => /access denied$|invalid frame/.test(line))).toEqual([
    'warn: access denied',
  ])
  expect(await retryUnavailable(() => sendToHost(eve, address, requestFrame(QUERY)))).toBe('OK')
})

it.each<[string, () => Buffer]>([
  ['arguments with references', () => requestFrame(callRequest({ args: linking.values.pack([tree]) }))],
  ['arguments that are not an array', () => requestFrame({ ...QUERY, args: encode('ab') })],
  ['more arguments than fit into a row', () => requestFrame({ ...QUERY, args: encode([new Uint8Array(1_000_000)]) })],
  [
    'more than one host can pass to another',
    () =>
      requestFrame({
        ...callRequest({}),
        calls: Array(3).fill(callRequest({ args: encode([new Uint8Array(900_000)]) }).calls[0]),
      }),
  ],
  ['a field that no request has', () => requestFrame({ ...QUERY, padding: [] })],
  [
    'an id that is too long for the messages of its entity',
    () => requestFrame({ ...callRequest({}), id: 'x'.repeat(1_024) }),
  ],
])('a host refuses a request with %s', async (_, frame) => {
  expect(await retryUnavailable(() => sendToHost(eve, address, frame()))).toBe('INVALID_ARGUMENT')
})

it("a run uses the host's workflow graph, not one supplied by the caller", async () => {
  const app = await fixture.open(await fixture.as('user-eve'))
  const forged = graph('greeting', (w, name: string) => w.run(payOut, name))
  await host.getRun(greeting, (await app.start(forged, 'eve')).id).result()
  expect(ran).toEqual(['greet eve'])
})

it('a rejected start or signal does not reveal the data of the run', async () => {
  const app = await fixture.open(await fixture.as('user-eve'))
  const open = graph('waiting', (w, _: string) => w.waitForSignal('go'))
  await host.start(open, 'hush', { id: 'private' })
  const both = graph('waiting', (w) => w.optional(w.waitForSignal('first')) && w.waitForSignal('second'))
  await (await host.start(both, undefined, { id: 'posted' })).signal('first', 'hush')
  const results = await Promise.allSettled([
    app.start(open, 'guess', { id: 'private' }),
    app.getRun(waiting, 'posted').signal('first', 'guess'),
  ])
  const messages = results.map((each) => each.status === 'rejected' && String(each.reason))
  expect(messages).toEqual([expect.stringContaining('ALREADY_STARTED'), expect.stringContaining('ALREADY_SIGNALED')])
  expect(messages.join()).not.toContain('hush')
})

it('an admin is audited at the HTTP gateway, and when impersonating an entity', async () => {
  await fixture.https('user-ops', `${host.url}/box/x/add`, { method: 'POST' })
  const ops = await fixture.dialer('user-ops')
  await retryUnavailable(() => sendToHost(ops, address, requestFrame(callRequest({ caller: 'box/y' }))))
  const calls = fixture
    .logged('audit')
    .filter(({ user, action, outcome }) => `${user} ${action} ${outcome}` === 'ops call OK')
  expect(calls).toMatchObject(Array(2).fill({ app: 'app', type: 'box', command: 'add' }))
})

it('a user who acts under another name is audited, and is named in the history', async () => {
  const app = await fixture.open(await fixture.as('user-eve'))
  await app.entity(Box, 'claimed').as('bob').add()
  const line = { user: 'eve', action: 'call', command: 'add', idHash: hash('claimed'), outcome: 'OK' }
  expect(fixture.logged('audit')).toContainEqual(expect.objectContaining(line))
  expect((await fixture.cli('user-root', 'entity history box/claimed')).out).toContain('user eve: call add by bob')
})

it('a user cannot put another user into the history', async () => {
  const request = { ...callRequest({ caller: 'bob', user: 'ops' }), id: 'forged' }
  await retryUnavailable(() => sendToHost(eve, address, requestFrame(request)))
  expect((await fixture.cli('user-root', 'entity history box/forged')).out).toContain('user eve: call add by bob')
})

it('the writes of any user are audited', async () => {
  await (await fixture.as('user-eve')).put(deployKeys.wake('app'), null)
  const line = { user: 'eve', action: 'write', writes: 1 }
  await expect.poll(() => fixture.logged('audit')).toContainEqual(expect.objectContaining(line))
})

it.each([200, 3_000, 100_000])('a host answers arguments that are nested %i deep, and keeps serving', async (depth) => {
  const args = Buffer.concat([Buffer.alloc(depth, 0x91), Buffer.of(0)])
  const ofRun = (name: string) => ({ ...callRequest({ id: name + depth, name, args }), type: 'waiting', id: 'deep' })
  const requests = [callRequest({ id: `${depth}`, args }), { ...QUERY, args }, ofRun('start'), ofRun('signal')]
  for (const request of requests)
    expect(await retryUnavailable(() => sendToHost(eve, address, requestFrame(request)))).not.toBe(DISCONNECTED)
  expect(await retryUnavailable(() => sendToHost(eve, address, requestFrame(QUERY)))).toBe('OK')
})

/** One call on a bare HTTP/2 connection, which sends all these messages at once and does not end. */
function post(certName: string, path: string, messages: readonly object[], headers = {}) {
  const session = http2.connect(`https://${fixture.endpoints[0]}`, fixture.files(certName))
  const stream = session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc', ...headers })
  const framed = messages.map((message) => {
    const bytes = methods.get(path)!.requestSerialize(message)
    const head = Buffer.alloc(5)
    head.writeUInt32BE(bytes.length, 1)
    return Buffer.concat([head, bytes])
  })
  stream.resume().write(Buffer.concat(framed))
  fixture.onCleanup(async () => session.destroy())
  return stream
}

it('reusing the id of a cancelled read cannot hide a write from the audit log', async () => {
  const key = Buffer.from(encodeKey('unseen'), 'latin1')
  const head = { id: 7, range: 2, timeoutMs: 60_000 }
  const write = (value: string) => ({
    generation: 1,
    write: { writes: [{ key, value: Buffer.from(value), codec: 1 }] },
  })
  const stream = post('user-ops', STREAM, [
    { requests: [{ ...head, generation: 99, get: { keys: [key] } }], cancelled: [7] },
    { requests: [{ ...head, ...write('by ops') }] },
  ])
  let isOver = false
  stream.on('end', () => (isOver = true))
  stream.on('data', (bytes: Buffer) => (isOver ||= bytes.includes('could not be read within')))
  await vi.waitUntil(async () => isOver || (await fixture.root.getEntry('unseen')) !== undefined, WAIT)
  expect(await fixture.root.getEntry('unseen')).toBeUndefined()
})

it('a frame with more requests than a client can have open is not answered one by one', async () => {
  const message = { requests: Array(40_000).fill({ id: 1 }) }
  const codeOf = ({ replies }: { replies?: unknown }) => (replies ? 'OK' : undefined)
  expect(await retryUnavailable(() => send(eve, fixture.endpoints[0]!, { path: STREAM, message, codeOf }))).toBe(
    'INVALID_ARGUMENT',
  )
})

it('an unauthenticated client cannot keep a rejected call open', async () => {
  const stream = post('client', STREAM, [{}])
  const [[headers]] = await Promise.all([once(stream, 'response'), once(stream, 'close')])
  expect(headers).toMatchObject({ 'holdfast-code': 'UNAUTHENTICATED' })
})

it('an unauthenticated client cannot write to the log through a malformed header', async () => {
  const printed = vi.spyOn(console, 'error')
  await once(post('client', STREAM, [], { authorization: 'Basic hüsh' }), 'response')
  expect(printed).not.toHaveBeenCalled()
  printed.mockRestore()
})

it('an unauthenticated client cannot pipeline metrics requests on one connection', async () => {
  const socket = tls.connect({ ...parseAddress('http', fixture.nodes[0]!.http!), ...fixture.files('client') })
  const request = (connection: string) =>
    `GET /metrics HTTP/1.1\r\nHost: n\r\nAuthorization: Bearer x\r\nConnection: ${connection}\r\n\r\n`
  socket.write(request('keep-alive') + request('close'))
  expect(await text(socket)).toContain('pipelining is not supported')
})
