import { format } from 'node:util'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { maskSecrets } from '../../../src/app/model/entity/calls/masking.js'
import { realClock } from '../../../src/client/real-ports.js'
import { type LogLine, sizeOfLine } from '../../../src/platform/deploy/logs.js'
import { LogCollector } from '../../../src/platform/runner/node/log-collector.js'
import { DROPPED_PREFIX, RECORD_SEPARATOR, TEXT_LENGTH_MAX } from '../../../src/platform/runner/node/protocol.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

function setUp(beforeStore = async () => {}) {
  const lines: LogLine[] = []
  const store = (batch: readonly LogLine[]) => beforeStore().then(() => void lines.push(...batch))
  const printed: Record<string, unknown>[] = []
  const print = (_: string, fields: Record<string, unknown>) => void printed.push(fields)
  const logs = new LogCollector({ clock: realClock, source: { host: 'host-1', release: 1 }, store, print })
  const flood = async (seconds: number) => {
    for (let tick = 0; tick < seconds * 10; tick++) {
      logs.write('stdout', 'flood\n'.repeat(1_000))
      await vi.advanceTimersByTimeAsync(100)
    }
  }
  const floodLines = () => lines.filter(({ text }) => text === 'flood')
  const dropped = () =>
    lines.reduce((sum, { text }) => sum + Number(/^(\d+) lines were dropped/.exec(text)?.[1] ?? 0), 0)
  const keptKiB = () => (floodLines().length * sizeOfLine(floodLines()[0]!)) / 1024
  return { logs, lines, printed, flood, keptKiB, accounted: () => floodLines().length + dropped() }
}

it('separates records from plain output however it is chunked, and masks secrets', async () => {
  const { logs, lines } = setUp()
  logs.setSecrets(['first half\nsecond half'])
  const record = { level: 'warn', text: 'two\nlines', run: 'a/b', task: 't@1', root: 'c/d' }
  const output = `dots…${RECORD_SEPARATOR}${JSON.stringify(record)}\n${RECORD_SEPARATOR}null\nthe second half\n`
  for (const character of output) logs.write('stdout', character)
  logs.write('stderr', 'x'.repeat(1_000_000))
  await logs.close({ level: 'error', text: 'ended' })
  expect(lines).toMatchObject([
    { level: 'info', text: 'dots…' },
    record,
    { text: `${RECORD_SEPARATOR}null` },
    { text: 'the [secret]' },
    { level: 'error', text: `${'x'.repeat(TEXT_LENGTH_MAX)}…` },
    { text: 'ended' },
  ])
})

it('masks a secret that was escaped for printing', () => {
  const { logs } = setUp()
  const key = 'pa"ss\\w/rd'
  logs.setSecrets([key])
  expect(logs.mask(format('%j ?key=%s', key, encodeURIComponent(key), { key }))).toBe(
    `"[secret]" ?key=[secret] { key: '[secret]' }`,
  )
})

const PRIVATE_KEY = '-----BEGIN KEY-----\nMIIEvQ/hidden+1\nAoIBAQ/hidden+2\n-----END KEY-----\n'
const KEY_FILE = JSON.stringify({ id: 7, private_key: PRIVATE_KEY })

it.each([
  ['JSON', KEY_FILE, PRIVATE_KEY],
  ['indented JSON', JSON.stringify(JSON.parse(KEY_FILE), null, 2), PRIVATE_KEY],
  ['nested JSON', JSON.stringify({ accounts: [{ file: KEY_FILE }] }), PRIVATE_KEY],
  ['JSON in base64', Buffer.from(KEY_FILE).toString('base64'), PRIVATE_KEY],
  ['JSON with a lone surrogate', '{"a":"\\ud800 and more","b":"hidden"}', 'hidden'],
  ['a connection string', 'postgres://shop:hidden%40word@db-0,db-1:5432/shop', 'hidden@word'],
  ['a connection string in JSON', '{"url":"redis://:hidden@cache"}', 'hidden'],
])('masks what an app gets by parsing a secret that is %s', (_, secret, part) => {
  const { logs } = setUp()
  logs.setSecrets([secret])
  const masked = logs.mask(format('shop 5432 %s %j %s', part, part, encodeURIComponent(part), { part }))
  expect(masked).toMatch(/^shop 5432 \[secret\]/)
  expect(masked).not.toContain('hidden')
})

const LOGIN = { host: 'db.internal.example', password: 'hunter2' }

it.each([
  ['a short secret', 'hunter2'],
  ['a connection string', 'postgres://shop:hunter2@db/shop'],
  ['JSON', JSON.stringify(LOGIN)],
  ['indented JSON', JSON.stringify(LOGIN, null, 2)],
  ['a connection string in JSON', '{"url":"redis://:hunter2@cache"}'],
  ['a query', 'jdbc:postgresql://db/shop?user=shop&password=hunter2&ssl=true'],
  ['a list of properties', 'Server=db;User Id=shop;Password=hunter2;'],
  ['an env file', 'DB_USER=shop\nDB_PASSWORD="hunter2"'],
  ['a connection string in an env file', 'REGION=eu\nDB=postgres://shop:hunter2@db/shop'],
])('an error does not tell a correct guess of the short password in %s from a wrong one', (_, secret) => {
  const { logs } = setUp()
  logs.setSecrets([secret])
  const answerTo = (guess: string) => {
    const input = `${guess} ${secret.replace('hunter2', guess)}`
    return maskSecrets(input, logs.maskedInErrors).replaceAll(guess, 'the guess')
  }
  expect(answerTo('hunter2')).toBe(answerTo('hunter3'))
})

const STRONG = 'f3a91c07d2b84e65'

it.each([
  ['percent-encoding', 'postgres://shop:p%40%24%24word@db/shop', 'p%40%24%24word'],
  ['its line of JSON', JSON.stringify({ pin: 123456, key: STRONG }, null, 2), '  "pin": 123456,'],
  ['its line of YAML', `password: hunter2\nkey: ${STRONG}`, 'password: hunter2'],
])('an error does not mask a short password that only %s makes long', (_, secret, guess) => {
  const { logs } = setUp()
  logs.setSecrets([secret])
  expect(maskSecrets(guess, logs.maskedInErrors)).toBe(guess)
})

it.each([
  ['on another line', `redis://:hunter2@cache\n${STRONG}`],
  ['in an env file', `DB_PASSWORD=hunter2\nAPI_KEY=${STRONG}`],
  ['as the user of a URL', `https://${STRONG}:X@api.example.com`],
])('an error masks a strong key that stands beside a short password, %s', (_, secret) => {
  const { logs } = setUp()
  logs.setSecrets([secret])
  expect(maskSecrets(secret, logs.maskedInErrors)).not.toContain(STRONG)
})

it('an error masks the long strings of a JSON secret, and leaves its short words alone', () => {
  const { logs } = setUp()
  logs.setSecrets([JSON.stringify({ user: 'admin', password: 'f3a91c07d2b84e65' })])
  expect(maskSecrets('ask an admin about f3a91c07d2b84e65', logs.maskedInErrors)).toBe('ask an admin about [secret]')
})

it('keeps 64 KiB per second of a flood, counts the rest, and still keeps a crash report', async () => {
  const { logs, lines, flood, keptKiB, accounted } = setUp()
  await flood(4)
  logs.write('stdout', `${'flood\n'.repeat(1_000)}${DROPPED_PREFIX}7\n`)
  logs.write('stderr', 'FATAL ERROR\n')
  await logs.close()
  expect(keptKiB()).toBeCloseTo(5 * 64, -1)
  expect(accounted()).toBe(41_007)
  expect(lines.map(({ text }) => text)).toContain('FATAL ERROR')
})

it('buffers a bounded amount while the store is unavailable, and counts a lost batch', async () => {
  const outage = () => new Promise<void>((_, reject) => setTimeout(reject, 20_000))
  const { logs, flood, keptKiB, accounted } = setUp(vi.fn(async () => {}).mockImplementationOnce(outage))
  await flood(20)
  await Promise.all([logs.close(), vi.runAllTimersAsync()])
  expect(keptKiB()).toBeCloseTo(512, 0)
  expect(accounted()).toBe(200_000)
})

it('goes on printing 64 KiB per second while the store is unavailable', async () => {
  const { flood, printed } = setUp(() => new Promise(() => {}))
  await flood(20)
  expect((printed.length * sizeOfLine({ text: 'flood' } as LogLine)) / 1024 / 64).toBeCloseTo(21, 0)
})

it('masks and shortens the labels of a printed line', () => {
  const { logs, printed } = setUp()
  logs.setSecrets(['hidden'])
  const record = { level: 'info', text: 'hello', run: 'job/hidden', task: 'x'.repeat(50_000) }
  logs.write('stdout', `${RECORD_SEPARATOR}${JSON.stringify(record)}\n`)
  expect(printed).toMatchObject([{ run: 'job/[secret]', task: `${'x'.repeat(1_024)}…` }])
})
