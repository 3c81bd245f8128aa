import { once } from 'node:events'
import http2 from 'node:http2'
import { text } from 'node:stream/consumers'
import tls from 'node:tls'
import { Packr } from 'msgpackr'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { task, workflow } from '../../../src/app/index.js'
import { encodeKey } from '../../../src/client/data/keys.js'
import { encode } from '../../../src/app/entity/values.js'
import { parseAddress } from '../../../src/common/process/addresses.js'
import type { Dialer } from '../../../src/common/grpc/dialer.js'
import { eventually, freeAddress } from '../../server/support.js'
import { Box, Stage, waiting } from './stage.js'
import { frameFor, HUNG_UP, methods, STREAM, send, sendToHost } from './wire.js'

const stage = new Stage()
const ran: string[] = []
const greet = task('greet', (_, name: string) => ran.push(`greet ${name}`))
const payOut = task('payOut', (_, name: string) => ran.push(`pay ${name}`))
const greeting = workflow('greeting', (w, name: string) => w.run(greet, name))
let host: Awaited<ReturnType<Stage['open']>>
let address: string
let eve: Dialer

beforeAll(async () => {
  await stage.start(1, { eve: ['call:app/*', 'view:app/box'], ops: ['admin'] })
  address = await freeAddress()
  const modules = [Box, waiting, greeting, greet, payOut]
  host = await stage.open(await stage.as('host-app'), { modules, listen: address, http: '127.0.0.1:0' })
  eve = await stage.dialer('user-eve')
})
afterAll(() => stage.clear())

/** Repeats it while the rights can't be read in time. */
const settled = (attempt: () => Promise<string>) =>
  eventually(() => attempt().then((code) => code !== 'UNAVAILABLE' && code))

/** These write references, so that a few bytes stand for a cycle, or for a tree of any size. */
const linking = {
  values: new Packr({ structuredClone: true, useRecords: false }),
  frames: new Packr({ structuredClone: true }),
}
const cycle: unknown[] = []
cycle.push(cycle)
const tree = Array.from({ length: 12 }).reduce((part) => [part, part], 0)

const LOOK = { op: 'query', type: 'box', id: 'x', view: 'n', args: encode([]), isStale: false }
const asking = (request: object, number: unknown = 1, packer?: Packr) =>
  frameFor(host.host, ['request', number, request, 1], packer)
const calling = (call: object) => ({
  op: 'calls',
  type: 'box',
  id: 'x',
  calls: [{ id: 'c', issuedAt: host.nowMs(), name: 'add', caller: null, args: encode([]), ...call }],
})

// At most ten: further refusals are only counted.
it.each<[string, () => Buffer]>([
  ['a number that contains itself', () => asking(LOOK, cycle, linking.frames)],
  ['a number that is none', () => asking(LOOK, [[1]])],
  ['arguments with references', () => asking(calling({ args: linking.values.pack([tree]) }))],
  ['arguments that are no array', () => asking({ ...LOOK, args: encode('ab') })],
  ['more arguments than fit into a row', () => asking({ ...LOOK, args: encode([new Uint8Array(1_000_000)]) })],
  [
    'more than one host can pass to another',
    () =>
      asking({ ...calling({}), calls: Array(3).fill(calling({ args: encode([new Uint8Array(900_000)]) }).calls[0]) }),
  ],
  ['a field that no request has', () => asking({ ...LOOK, padding: [] })],
  ['an id that is too long for the messages of its entity', () => asking({ ...calling({}), id: 'x'.repeat(1_024) })],
  ['a million parts', () => frameFor(host.host, ['ping', Array(1_000_000).fill([])])],
  ['bytes behind its end', () => Buffer.concat([asking(LOOK), Buffer.of(0)])],
])('a host hangs up on a frame with %s, logs one line, and goes on', async (_, frame) => {
  const before = stage.hostLines.all.length
  expect(await settled(() => sendToHost(eve, address, frame()))).toBe(HUNG_UP)
  expect(stage.hostLines.all.slice(before).filter((line) => /refused$|invalid frame/.test(line))).toEqual([
    'warn: refused',
  ])
  expect(await settled(() => sendToHost(eve, address, asking(LOOK)))).toBe('OK')
})

it("a run has the graph of the host's workflow, not the one that a user brings", async () => {
  const app = await stage.open(await stage.as('user-eve'))
  const forged = workflow('greeting', (w, name: string) => w.run(payOut, name))
  await host.getRun(greeting, (await app.start(forged, 'eve')).id).result()
  expect(ran).toEqual(['greet eve'])
})

it('a refused start or post does not tell what the run has', async () => {
  const app = await stage.open(await stage.as('user-eve'))
  const open = workflow('waiting', (w, _: string) => w.waitForSignal('go'))
  await host.start(open, 'hush', { id: 'private' })
  const both = workflow('waiting', (w) => w.optional(w.waitForSignal('first')) && w.waitForSignal('second'))
  await (await host.start(both, undefined, { id: 'posted' })).signal('first', 'hush')
  const refusals = await Promise.allSettled([
    app.start(open, 'guess', { id: 'private' }),
    app.getRun(waiting, 'posted').signal('first', 'guess'),
  ])
  const messages = refusals.map((each) => each.status === 'rejected' && String(each.reason))
  expect(messages).toEqual([expect.stringContaining('ALREADY_STARTED'), expect.stringContaining('ALREADY_SIGNALED')])
  expect(messages.join()).not.toContain('hush')
})

it('an admin is audited at the front, and also if it poses as an entity', async () => {
  await stage.https('user-ops', `${host.url}/box/x/add`, { method: 'POST' })
  const ops = await stage.dialer('user-ops')
  await settled(() => sendToHost(ops, address, asking(calling({ caller: 'box/y' }))))
  const calls = stage
    .logged('audit')
    .filter(({ user, action, outcome }) => `${user} ${action} ${outcome}` === 'ops call OK')
  expect(calls).toMatchObject(Array(2).fill({ app: 'app', type: 'box', command: 'add' }))
})

/** One call on a bare HTTP/2 connection, which sends all these messages at once and does not end. */
function post(holder: string, path: string, messages: readonly object[], headers = {}) {
  const session = http2.connect(`https://${stage.endpoints[0]}`, stage.files(holder))
  const stream = session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc', ...headers })
  const framed = messages.map((message) => {
    const bytes = methods.get(path)!.requestSerialize(message)
    const head = Buffer.alloc(5)
    head.writeUInt32BE(bytes.length, 1)
    return Buffer.concat([head, bytes])
  })
  stream.resume().write(Buffer.concat(framed))
  stage.atEnd(async () => session.destroy())
  return stream
}

it('the late answer to a cancelled read is not taken for that of a write, which would miss the audit', async () => {
  const key = Buffer.from(encodeKey('unseen'), 'latin1')
  const head = { id: 7, range: 2, deadlineMs: 60_000 }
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
  await eventually(async () => isOver || (await stage.root.getEntry('unseen')) !== undefined)
  expect(await stage.root.getEntry('unseen')).toBeUndefined()
})

it('a frame with more requests than a client can have open is not answered one by one', async () => {
  const message = { requests: Array(40_000).fill({ id: 1 }) }
  const codeOf = ({ replies }: { replies?: unknown }) => (replies ? 'OK' : undefined)
  expect(await settled(() => send(eve, stage.endpoints[0]!, { path: STREAM, message, codeOf }))).toBe(
    'INVALID_ARGUMENT',
  )
})

it('a stranger cannot keep a refused call open', async () => {
  const stream = post('client', STREAM, [{}])
  const [[headers]] = await Promise.all([once(stream, 'response'), once(stream, 'close')])
  expect(headers).toMatchObject({ 'holdfast-code': 'UNAUTHENTICATED' })
})

it('a stranger cannot write into the log by a header that is malformed', async () => {
  const printed = vi.spyOn(console, 'error')
  await once(post('client', STREAM, [], { authorization: 'Basic hüsh' }), 'response')
  expect(printed).not.toHaveBeenCalled()
  printed.mockRestore()
})

it('a stranger cannot pile up requests for metrics on one connection', async () => {
  const socket = tls.connect({ ...parseAddress('http', stage.nodes[0]!.http!), ...stage.files('client') })
  const request = (connection: string) =>
    `GET /metrics HTTP/1.1\r\nHost: n\r\nAuthorization: Bearer x\r\nConnection: ${connection}\r\n\r\n`
  socket.write(request('keep-alive') + request('close'))
  expect(await text(socket)).toContain('the answer to the last request is not out yet')
})
