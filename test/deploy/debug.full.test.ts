import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { recoveriesWithoutKeys } from '../../cli/debug/cluster.js'
import { LOG_LINES_MAX, readLog } from '../../cli/debug/log-lines.js'
import { connect } from '../../src/client/index.js'
import { AssertionError } from '../../src/common/base/assert.js'
import { CliHarness } from '../cli/harness.js'
import { TlsFixture } from '../common/security/fixture.js'
import { WAIT } from '../support/wait.js'

const PLANTED = 'planted-by-a-user'

/**
 * The encodings in which a secret could leak. Base64 depends on the alignment, and its last characters on the bytes
 * that follow.
 */
function encodingsOf(secret: string): string[] {
  const base64 = [0, 1, 2].map((offset) => Buffer.from(secret.slice(offset)).toString('base64').slice(0, -4))
  return [secret, Buffer.from(secret).toString('hex'), ...base64]
}

describe('holdfast debug', () => {
  const fixture = new TlsFixture()
  const password = `${PLANTED} as a secret`
  const secrets = [PLANTED, 'PRIVATE KEY']
  let log = ''
  let http = ''

  beforeAll(async () => {
    await fixture.start(3, { watcher: ['monitor'], reader: ['read:*'] })
    const { root, nodes } = fixture
    await root.put(`${PLANTED} as a key`, `${PLANTED} as a value`)
    await root.cluster.split(`${PLANTED} as a bound`)
    await root.auth.putUser('watcher', { password })
    const { token } = await (await fixture.as('client', { user: 'watcher', password })).auth.login()
    const { users } = JSON.parse(Buffer.from(await root.auth.dump()).toString()) as { users: { hash: string }[] }
    const identity = JSON.parse(await readFile(join(nodes[0]!.directory, 'node.json'), 'utf8')) as { token: string }
    const keys = ['node-all', 'user-root'].map((holder) => String(fixture.files(holder).key).split('\n')[1]!)
    secrets.push(token, identity.token, ...keys, ...users.flatMap(({ hash }) => hash ?? []))
    log = nodes[0]!.lines.records
      .map(({ level, message, fields }) => JSON.stringify({ level, ...(fields as object), msg: message }))
      .join('\n')
    http = nodes.map((node) => node.http).join()
  })
  afterAll(() => fixture.clear())

  async function debug(holder: string, { env = {}, deadline = '60000', more = [] as string[] } = {}) {
    const harness = new CliHarness(connect)
    harness.env = {
      HOLDFAST_ENDPOINTS: fixture.endpoints.join(),
      HOLDFAST_CERTS: fixture.certs(holder),
      HOLDFAST_DATA_DIR: fixture.nodes[0]!.directory,
      NODE_OPTIONS: `--max-semi-space-size=32 --title=${PLANTED}`,
      AWS_SECRET_ACCESS_KEY: PLANTED,
      ...env,
    }
    const { exit, out, err } = await harness.run(
      ['debug', '--http', http, '--log', '-', '--timeout', deadline, ...more],
      log,
    )
    expect(exit, err).toBe(0)
    expect(secrets.flatMap(encodingsOf).filter((each) => (out + err).includes(each))).toEqual([])
    return JSON.parse(out)
  }

  it.each([
    ['root', 'user-root', {}, []],
    [
      'a monitoring user with a password',
      'client',
      { HOLDFAST_USER: 'watcher', HOLDFAST_PASSWORD: password },
      ['recoveries'],
    ],
  ])('reports what %s is permitted to see, without secrets', async (_, holder, env, denied) => {
    const report = await vi.waitUntil(async () => {
      const attempt = await debug(holder, { env })
      // On a slow machine, loading the permissions may time out.
      return /status 503/.test(JSON.stringify(attempt.missing)) ? null : attempt
    }, WAIT)
    expect(Object.keys(report.missing)).toEqual(denied)
    expect(report.status.ranges).toHaveLength(3)
    expect(report.placement.nodes).toHaveLength(3)
    expect(report.monitoring[2].metrics).toContain('holdfast_disk_full 0')
    expect(report.identity).toMatchObject({ cluster: report.status.cluster, starts: 1 })
    expect(report.directory.files).toHaveProperty('FORMAT')
    expect(report.machine.heapOptions).toEqual(['--max-semi-space-size=32'])
    expect(report.logs['-'].lines).toContainEqual(expect.objectContaining({ msg: 'serving' }))
  })

  it('reports nothing about the cluster to a user without the monitor permission', async () => {
    const { status, placement, recoveries, monitoring, missing } = await debug('user-reader')
    expect([status, placement, recoveries, monitoring[0].metrics]).toEqual([undefined, undefined, undefined, undefined])
    expect(missing.status).toMatch(/lacks the permission monitor/)
  })

  it('does not quote a file that is given by mistake', async () => {
    const folder = await fixture.folder()
    await writeFile(join(folder, 'node.json'), `${PLANTED}: [`)
    const file = join(folder, 'node.json')
    const { missing, logs } = await debug('user-root', {
      more: ['--config', file, '--data-dir', folder, '--log', file],
    })
    expect(Object.keys(missing)).toEqual(['settings', 'identity'])
    expect(logs[file]).toEqual({ omitted: 1, lines: [] })
  })

  it('writes a partial report without a majority, and with all nodes down', async () => {
    await Promise.all(fixture.nodes.slice(1).map((node) => node.stop({ drain: false })))
    const partial = await vi.waitUntil(async () => {
      const attempt = await debug('user-root', { deadline: '1000' })
      return attempt.status && attempt.monitoring[0].metrics ? attempt : null
    }, WAIT)
    expect(partial.status.nodes.filter(({ up }: { up: boolean }) => up)).toHaveLength(1)

    await fixture.nodes[0]!.stop({ drain: false })
    const local = await debug('user-root', { deadline: '200' })
    expect(local.status).toBeUndefined()
    expect(local.missing).toHaveProperty([`${http.split(',')[0]}/metrics`])
    expect(local.directory.files).toHaveProperty('CLEAN')
  })
})

it('the report omits the key bounds of recoveries', () => {
  const missing = [{ start: PLANTED, end: PLANTED, after: 7 }]
  expect(recoveriesWithoutKeys([{ timestamp: 1, lost: [2], missing }])).toEqual([
    { atMs: 1, lost: [2], missingAfter: [7] },
  ])
})

describe('a log in a report', () => {
  async function read(lines: readonly (string | object)[]) {
    const texts = lines.map((line) => (typeof line === 'string' ? line : JSON.stringify({ level: 'error', ...line })))
    return readLog(Readable.from([Buffer.from(texts.join('\n'))]))
  }
  const stackOf = (message: string) => new AssertionError(message).stack

  it.each([
    ['a stored key', { node: 1, msg: 'fatal', cause: stackOf(`a key: \0\0\0\x01${PLANTED}\n${PLANTED}`) }],
    [
      'a span',
      { node: 1, msg: `failed: ${JSON.stringify({ start: PLANTED })}`, error: { stack: stackOf(`'${PLANTED}'`) } },
    ],
    [
      'a key in hexadecimal',
      { node: 1, msg: `the state database is corrupt: ${Buffer.from(PLANTED).toString('hex')} is no key` },
    ],
    ['unknown fields', { node: 1, msg: 'new', key: PLANTED, keys: [PLANTED], what: { key: PLANTED } }],
    ['audit records', { node: 1, msg: 'audit', from: PLANTED }],
    ['a line of a host', { msg: `cart/${PLANTED} is parked` }],
    ['other output', `Error: ${PLANTED}`],
  ])('omits %s', async (_, line) => {
    const kept = JSON.stringify(await read([line]))
    expect(encodingsOf(PLANTED).filter((each) => kept.includes(each))).toEqual([])
  })

  it('keeps messages, numbers, ids of clusters and stacks, also behind a prefix', async () => {
    const cluster = 'ab'.repeat(16)
    const line = {
      level: 'warn',
      node: 1,
      range: 2,
      cluster,
      msg: `[::1]:7500 can't join: belongs to cluster ${cluster}`,
    }
    const frame = '    at turn (file:///opt/holdfast/start.js:1:2)'
    const { lines } = await read([
      `Jan 31 12:00:00 db-0 holdfast[7]: ${JSON.stringify(line)}`,
      { msg: 'uncaught exception: this node is exiting', cause: `AssertionError: a term: 3, 4\n${frame}` },
      'FATAL ERROR: Reached heap limit Allocation failed - JavaScript heap out of memory',
    ])
    expect(lines).toMatchObject([
      line,
      { cause: ['AssertionError: a term: 3, 4', frame] },
      expect.stringMatching(/heap limit/),
    ])
  })

  it('is truncated to its last lines', async () => {
    const { lines, omitted } = await read(
      Array.from({ length: LOG_LINES_MAX + 3 }, (_, range) => ({ node: 1, msg: 'split', range })),
    )
    expect([omitted, lines.length]).toEqual([3, LOG_LINES_MAX])
    expect(lines[0]).toMatchObject({ range: 3 })
  })
})
