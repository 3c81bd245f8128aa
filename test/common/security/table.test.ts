import { readFileSync, writeFileSync } from 'node:fs'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { serveConsole } from '../../../cli/admin/apps.js'
import { encodeKey } from '../../../src/client/data/keys.js'
import { routes } from '../../../src/app/console/console.js'
import { consumer } from '../../../src/app/consumer/consumer.js'
import { encode } from '../../../src/app/entity/values.js'
import { GATEWAY_PERMISSIONS } from '../../../src/app/http/guard.js'
import type { HostRequest } from '../../../src/app/host/messages.js'
import { operations } from '../../../src/common/protocol/operations.js'
import { Certificates } from '../../../src/common/security/certificates.js'
import { MONITORING_RIGHTS } from '../../../src/server/http.js'
import { declaredRights } from '../../../src/common/grpc/declared-rights.js'
import { eventually, freeAddress } from '../../server/support.js'
import { Box, fails, Stage, waiting } from './stage.js'
import { frameFor, HUNG_UP, methods, STREAM, send, sendToHost } from './wire.js'

const DOCUMENT = new URL('../../../../docs/reference/permissions.md', import.meta.url)
const KINDS = ['box', 'waiting', 'sums']
const overKinds = (verb: string, more = '') => KINDS.map((kind) => `${verb}:app/${kind}${more}`)
/** By verb: the permissions that suffice, those that end just short, and the verbs that include it. */
const VERBS: Readonly<Record<string, { right: string[]; short?: string[]; within?: string[] }>> = {
  read: { right: ['read:k*', 'read:l'], short: ['read:k*'], within: ['backup'] },
  write: { right: ['write:k*', 'write:l'], short: ['write:k*'] },
  'read-write': {
    right: ['read:k*', 'read:l', 'write:k*', 'write:l'],
    short: ['read:k*', 'write:*'],
    within: ['write'],
  },
  'read-all': { right: ['read:*'], short: ['read:k*'], within: ['backup'] },
  call: { right: overKinds('call'), short: overKinds('call', 's'), within: ['host'] },
  view: { right: overKinds('view'), short: overKinds('view', 's'), within: ['host'] },
  inspect: { right: overKinds('inspect'), short: overKinds('inspect', 's'), within: ['host', 'repair', 'backup'] },
  repair: { right: overKinds('repair'), short: [...overKinds('repair', 's'), 'inspect:app/*'], within: ['host'] },
  'any-of-app': {
    right: ['view:app/box'],
    short: ['view:apps/box'],
    within: ['call', 'view', 'inspect', 'repair', 'host', 'backup'],
  },
  host: { right: ['host:app'], short: ['host:apps'] },
  monitor: { right: ['monitor'], within: ['operate', 'backup'] },
  operate: { right: ['operate'] },
  backup: { right: ['backup'] },
  admin: { right: ['admin'] },
}
/** The wrong role has every right that does not include the one that is needed. */
const USERS: Record<string, string[]> = { user: [] }
for (const [verb, { right, short, within = [] }] of Object.entries(VERBS)) {
  const others = Object.keys(VERBS).filter(
    (other) => !other.includes('-') && ![verb, 'admin', ...within].includes(other),
  )
  Object.assign(
    USERS,
    { [verb]: right, [`${verb}.wrong`]: others.flatMap((other) => VERBS[other]!.right) },
    short && { [`${verb}.short`]: short },
  )
}

interface Row {
  readonly call: string
  readonly verb: string
  /** Resolves with OK or an error code. `holder`: a folder of certificates. */
  attempt(holder: string): Promise<string>
}

const stage = new Stage()
let host: Awaited<ReturnType<Stage['open']>>
let hostAddress: string
let consoleUrl: string

beforeAll(async () => {
  await stage.start(1, USERS)
  hostAddress = await freeAddress()
  const modules = [Box, fails, waiting, consumer('sums', { source: Box }, () => {})]
  host = await stage.open(await stage.as('host-app'), { modules, listen: hostAddress, http: '127.0.0.1:0' })
  await host.entity(Box, 'x').add()
  await (await host.start(waiting, false, { id: 'x' })).signal('go', 1)
  const stuck = await host.start(waiting, true, { id: 'to retry' })
  await eventually(async () => (await stuck.graph()).nodes.some(({ status }) => status === 'sidelined'))
  const tls = {
    certificates: await Certificates.open(stage.certs('host-app')),
    allowsPlaintext: false,
    audit: { logRejection() {} },
  }
  const served = await serveConsole(stage.root, '127.0.0.1:0', { tls, connect: (login) => stage.as('client', login) })
  stage.atEnd(async () => served.close())
  consoleUrl = served.url
})
afterAll(() => stage.clear())

/** Each touches the key l, which is the first behind k*. */
function protoRows(): Row[] {
  const [k, l, end] = ['k', 'l', 'l\0'].map((key) => Buffer.from(key))
  const [sk, sl, sEnd] = ['k', 'l', 'l\0'].map((key) => Buffer.from(encodeKey(key), 'latin1'))
  const span = { start: sk, end: sEnd, limit: 1, bytesMax: 1_000 }
  const messages: Record<string, object> = {
    ...{ Get: { key: l }, GetMany: { keys: [k, l] }, Put: { key: l }, Delete: { key: l }, Add: { key: l } },
    Batch: { operations: [{ put: { key: k } }, { check: { key: l, if: { absent: true } } }] },
    ...{ Scan: { start: k, end }, Changes: { start: k, end }, Identify: { app: 'app', user: 'user' } },
    ...{ get: { keys: [sk, sl] }, scan: span, changes: span, split: { at: sEnd }, transfer: { to: 1 } },
    write: { writes: [{ key: sk, delete: true }], conditions: [{ key: sl, absent: true }] },
    recover: { json: '{"kind":"inventory","reader":1,"offset":0}' },
  }
  const [node] = stage.nodes
  const codeOf = ({ replies }: { replies?: { error?: { code: string } }[] }) =>
    replies && (replies[0]!.error?.code ?? 'OK')
  return [...declaredRights()].map(([call, right]) => {
    const name = call.split('/').at(-1)!
    const message = messages[name] ?? {}
    const verb = right === 'node' ? right : name === 'Add' ? 'read-write' : right.join('-') || 'user'
    const requests = [{ id: 1, range: 2, generation: 1, deadlineMs: 60_000, [name]: message }]
    const sent = call === name ? { path: STREAM, message: { requests }, codeOf } : { path: call, message }
    const attempt: Row['attempt'] = async (holder) =>
      send(await stage.dialer(holder), right === 'node' ? node!.peer : node!.client, sent)
    if (call.includes('.Host/')) return { call, verb, attempt: (holder) => askHost(holder, null) }
    return { call: call === name ? `${STREAM}: ${name}` : call, verb, attempt }
  })
}

async function askHost(holder: string, envelope: unknown): Promise<string> {
  const frame = frameFor(host.host, envelope ?? ['ping'])
  return sendToHost(await stage.dialer(holder), hostAddress, frame, envelope === null ? 'pong' : 'reply')
}

function hostRows(): Row[] {
  const args = encode([])
  const calls = (name: string, caller: string | null, type = 'box') => ({
    type,
    calls: [{ id: name, issuedAt: host.nowMs(), name, caller, args }],
  })
  const poll = { args, after: null, baseFeed: null, isFirst: true }
  const cases: Record<HostRequest['op'], [what: string, verb: string, fields: object][]> = {
    calls: [
      ['a command', 'call', calls('add', null)],
      ['a message of an entity', 'host', calls('add', 'box/y')],
      ['signal a run', 'call', calls('signal', '/', 'waiting')],
      ['terminate a run', 'repair', calls('terminate', '/', 'waiting')],
    ],
    query: [['a view', 'view', { view: 'n', args, isStale: false }]],
    poll: [
      ['watch a view', 'view', { ...poll, view: 'n' }],
      ['watch events', 'inspect', { ...poll, view: null, after: 0 }],
    ],
    state: [['the state', 'inspect', { revision: null }]],
    result: [['the result of a run', 'view', { type: 'waiting' }]],
    resume: [['unpark', 'repair', {}]],
    report: [['the report of a task', 'host', { args }]],
  }
  const row = (what: string, verb: string, envelope: unknown): Row => ({
    call: `host: ${what}`,
    verb,
    attempt: (holder) => askHost(holder, envelope),
  })
  return [
    ...Object.entries(cases).flatMap(([op, all]) =>
      all.map(([what, verb, fields]) => row(what, verb, ['request', 1, { op, type: 'box', id: 'x', ...fields }, 1])),
    ),
    row('an order to a worker', 'host', ['worker', 1, { op: 'list', type: 'waiting', shard: 0 }]),
    row('release a group', 'host', ['release', 1, 'none', 0]),
  ]
}

function codeOfHttp({ status, body }: { status: number | undefined; body: string }): string {
  if (status === 401) return 'UNAUTHENTICATED'
  // The console tells the outcome of a form on the next page.
  return status === 403 ? 'PERMISSION_DENIED' : (/(PERMISSION_DENIED|UNAVAILABLE): /.exec(body)?.[1] ?? 'OK')
}

function httpRows(): Row[] {
  const row = (call: string, verb: string, url: string, method = 'GET'): Row => ({
    call,
    verb,
    attempt: (holder) => stage.https(holder, url, { method }).then(codeOfHttp),
  })
  return [
    ...Object.entries(MONITORING_RIGHTS).map(([path, verb]) =>
      row(`node: GET ${path}`, verb ?? 'none', `https://${stage.nodes[0]!.http}${path}`),
    ),
    ...Object.entries(GATEWAY_PERMISSIONS).map(([method, verb]) =>
      row(`gateway: ${method} /type/id/name`, verb, `${host.url}/box/x/${verb === 'call' ? 'add' : 'n'}`, method),
    ),
  ]
}

function consoleRows(): Row[] {
  const verbs = {
    cluster: 'monitor',
    placement: 'monitor',
    hosts: 'any-of-app',
    data: 'read-all',
    workflows: 'inspect',
    entities: 'inspect',
    consumers: 'inspect',
  }
  const kinds: Record<string, string> = { workflows: 'waiting', entities: 'box', consumers: 'sums' }
  const tokens = new Map<string, string>()
  const visit = async (holder: string, method: string, path: string): Promise<string> => {
    if (holder !== 'client' && !tokens.has(holder))
      tokens.set(holder, (await (await stage.as(holder)).auth.login()).token)
    const headers = holder === 'client' ? {} : { authorization: `Bearer ${tokens.get(holder)}` }
    const answer = await stage.https('client', consoleUrl + path, { method, headers })
    return answer.location === undefined ? codeOfHttp(answer) : visit(holder, 'GET', answer.location)
  }
  return [...routes].flatMap(([path, { section, post }]) => {
    const query = section in kinds ? `?app=app&type=${kinds[section]}&id=x&format=svg&action=terminate` : ''
    const row = (method: string, verb: string): Row => ({
      call: `console: ${method} ${path}`,
      verb,
      attempt: (holder) => visit(holder, method, path.replace(':app/:type', `app/${kinds[section]}`).replace(':id', '1') + query),
    })
    return [row('GET', verbs[section]), ...(post === undefined ? [] : [row('POST', 'repair')])]
  })
}

const WORDS: Readonly<Record<string, string>> = {
  UNAUTHENTICATED: 'unknown',
  PERMISSION_DENIED: 'denied',
  [HUNG_UP]: 'hung up',
}

async function cellsOf({ verb, attempt }: Row): Promise<string[]> {
  const users = [`${verb}.wrong`, verb, `${verb}.short`].map((name) => (name in USERS ? `user-${name}` : null))
  const holders = ['client', ...(verb === 'node' ? ['user-root', 'node-all', null] : users)]
  const cell = (holder: string) =>
    eventually(() => attempt(holder).then((code) => (code === 'UNAVAILABLE' ? null : (WORDS[code] ?? 'served'))))
  const cells: string[] = []
  // The right role comes last, as it may leave nothing to do.
  for (const at of [0, 1, 3, 2]) cells[at] = holders[at] ? await cell(holders[at]) : ''
  return cells
}

it('every call and route serves the right role only, and only within its span', async () => {
  expect([...declaredRights().keys()].sort()).toEqual([...methods.keys(), ...Object.keys(operations)].sort())
  const lines: string[] = []
  for (const row of [...protoRows(), ...hostRows(), ...httpRows(), ...consoleRows()]) {
    const cells = await cellsOf(row)
    const line = `| \`${row.call}\` | ${row.verb} | ${cells.join(' | ')} |`
    expect
      .soft(
        cells.map((cell) => cell === 'served'),
        line,
      )
      .toEqual([row.verb === 'none', false, row.verb !== 'none', false])
    lines.push(line)
  }
  const document = readFileSync(DOCUMENT, 'utf8')
  const generated = `${document.slice(0, document.indexOf('---|\n') + 5)}${lines.join('\n')}\n`
  if (process.env.UPDATE_RIGHTS === '1') writeFileSync(DOCUMENT, generated)
  else expect(document).toBe(generated)
})
