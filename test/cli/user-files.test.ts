/** A file as people save it gives the same result as a clean one, or an error that names the cause. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import * as fc from 'fast-check'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { readEnvFile } from '../../cli/input/env-file.js'
import { readSecret } from '../../cli/input/secret.js'
import { readStartSettings } from '../../cli/node/start-config.js'
import type { Terminal } from '../../cli/output/terminal.js'
import { parseValue } from '../../src/app/http/request.js'
import { parseJson } from '../../src/common/json/text.js'
import { readIfExists } from '../../src/common/security/certificates.js'
import { readPackageRules } from '../../src/platform/deploy/packaging/dependencies.js'
import { Exclusions } from '../../src/platform/deploy/packaging/exclusions.js'
import { BackupKey } from '../../src/server/backup/stores/key.js'
import { times } from '../support/property.js'
import { CliHarness } from './harness.js'

type Content = string | Buffer
const MARK = '\ufeff'
const latin1 = (text: string) => Buffer.from(text, 'latin1')
const utf16 = (text: string) => Buffer.from(MARK + text, 'utf16le')
const nested = (depth: number) => '['.repeat(depth) + ']'.repeat(depth)

let cli = new CliHarness()
let folder = ''
beforeEach(() => {
  cli = new CliHarness()
  folder = mkdtempSync(join(tmpdir(), 'holdfast-files-'))
})
afterEach(() => rmSync(folder, { recursive: true }))

function save(content: Content, name = 'input'): string {
  writeFileSync(join(folder, name), content)
  return join(folder, name)
}

async function stored(argv: readonly string[], content: Content): Promise<Record<string, unknown>> {
  const { exit, err } = await cli.run(argv, [Buffer.from(content)])
  if (exit !== 0) throw new Error(`exit code ${exit}: ${err}`)
  const entries = await Array.fromAsync(cli.cluster.scan())
  return Object.fromEntries(entries.map(({ key, value }) => [key, value]))
}

function secretIn(content: Content): Promise<string> {
  const input: AsyncIterable<Uint8Array> = ReadableStream.from([Buffer.from(content)])
  return readSecret({ input, inputIsTty: false } as Terminal, 'the secret')
}

const settingsIn = (content: Content) => readStartSettings({ file: save(content), env: {}, flags: {} })

describe.each<[string, string, (content: Content) => unknown, unknown]>([
  ['an env file', 'CITY=Malmö\r\n', (content) => readEnvFile(save(content)), { CITY: 'Malmö' }],
  ['a secret', 'Malmö\r\n', secretIn, 'Malmö'],
  ['a configuration', 'data-dir: Malmö\r\n', settingsIn, { 'data-dir': 'Malmö' }],
  ['a text value', 'Malmö', (content) => stored(['put', 'a', '-'], content), { a: 'Malmö' }],
  [
    'a JSON value',
    '"Malmö"\r\n',
    (content) => stored(['put', 'a', '-', '--codec', 'msgpack'], content),
    { a: 'Malmö' },
  ],
  ['an import', '{"key":"a","value":"Malmö"}\r\n', (content) => stored(['import', save(content)], ''), { a: 'Malmö' }],
  ['an HTTP body', '["Malmö"]\r\n', (content) => parseValue('the body', Buffer.from(content)), ['Malmö']],
  ['a certificate', '# Malmö', (content) => readIfExists(save(content)), '# Malmö'],
  [
    'the ignore rules for files',
    'notes.md\r\n# Malmö\r\n',
    (content) => {
      save(content, '.holdfastignore')
      return new Exclusions(folder, new Set()).of(save('', 'notes.md'))?.reason
    },
    'is in .holdfastignore',
  ],
  [
    'the ignore rules for packages',
    'node_modules/a\r\n# Malmö\r\n',
    (content) => {
      save(content, '.holdfastignore')
      return readPackageRules(folder)
    },
    new Map([['a', false]]),
  ],
])('%s', (_, text, read, expected) => {
  it('may have a byte order mark', async () => {
    expect(await read(MARK + text)).toEqual(expected)
  })

  it.each([latin1, utf16])('is refused in another encoding (%#)', async (encode) => {
    await expect(Promise.try(read, encode(text))).rejects.toThrow('is not UTF-8 text; convert it')
  })
})

it('a backup key may have a mark, and is refused by its name in UTF-16', async () => {
  const key = `HOLDFAST-BACKUP-KEY-1-${'ab'.repeat(32)}\r\n`
  expect((await BackupKey.read(save(MARK + key))).id).toBe((await BackupKey.read(save(key.trim()))).id)
  await expect(BackupKey.read(save(utf16(key)))).rejects.toThrow(`${folder}/input is not UTF-8`)
})

it('ignore rules may end their lines with a carriage return alone', () => {
  save('notes.md\rnode_modules/a\r', '.holdfastignore')
  expect(new Exclusions(folder, new Set()).of(save('', 'notes.md'))?.reason).toBe('is in .holdfastignore')
  expect(readPackageRules(folder)).toEqual(new Map([['a', false]]))
})

it('codec bytes keeps a mark', async () => {
  expect(await stored(['put', 'a', '-', '--codec', 'bytes'], MARK)).toEqual({ a: Uint8Array.of(0xef, 0xbb, 0xbf) })
})

describe('an env file', () => {
  it.each([
    [`${MARK}T_URL=https://api.example.org\r\nT_CITY=Oslo\r\n`, { T_URL: 'https://api.example.org', T_CITY: 'Oslo' }],
    ['T_PROXY= \nT_URL=https://db.example.org\n', { T_PROXY: '', T_URL: 'https://db.example.org' }],
    [`A='{"a":"\\n"}'\nB={"a":1}\nC=C:\\repo`, { A: '{"a":"\\n"}', B: '{"a":1}', C: 'C:\\repo' }],
    ['# a\n\n export A = b c # d\nB="#e"#f\nC= # g\nD=', { A: 'b c', B: '#e', C: '', D: '' }],
    ['A="b\r\nc\\nd"\r\nB=`e\'"`', { A: 'b\nc\nd', B: 'e\'"' }],
  ])('%j sets its variables', (text, expected) => {
    expect(readEnvFile(save(text))).toEqual(expected)
  })

  it.each<[Content, RegExp]>([
    [latin1('T_CITY=Malmö\r\n'), /input is not UTF-8/],
    [utf16('T_CITY=Pune\r\n'), /input is not UTF-8/],
    [Buffer.from('T_CITY=Pune\r\n', 'utf16le'), /line 1 of /],
    ['T_JSON="{\\"a\\":1}"\n', /line 1 of .*input is not a plain NAME=VALUE; .*in single quotes/],
    ['A=1\r\nB=pass#word', /line 2 of /],
    ['A=#fff', /line 1 of /],
    ['A={"background":"#fff"}', /line 1 of /],
    ['A="C:\\repo"', /line 1 of /],
    ['A="open\nB=2', /line 1 of /],
    ['A="b" c', /line 1 of /],
    ['A=1\n\nB 2', /line 3 of /],
  ])('%j is refused, and not read in part', (content, message) => {
    expect(() => readEnvFile(save(content))).toThrow(message)
  })
})

describe('a secret', () => {
  it.each([
    ['made-up-phrase-0001\n\n', 'made-up-phrase-0001'],
    ['made-up-phrase-0001\r\n', 'made-up-phrase-0001'],
    ['made-up-phrase-0001\n  \n', 'made-up-phrase-0001'],
    [' two\n\nlines \n', ' two\n\nlines '],
  ])('%j loses only the line breaks at its end', async (text, expected) => {
    expect(await secretIn(text)).toBe(expected)
  })

  it.each(['\r\n', 'a\0b\0', 'x'.repeat(20_000)])('is refused if no variable can hold it (%#)', async (text) => {
    await expect(secretIn(text)).rejects.toThrow('expected the secret as 1 to 16384 bytes')
  })
})

describe('import', () => {
  it.each([
    ['[\n  {"key": "a", "value": 1},\n  {"key": "b", "value": 2}\n]\n', { a: 1, b: 2 }],
    ['{\n  "key": "a",\n  "value": 1\n}\n', { a: 1 }],
    ['[]', {}],
    [`${MARK}{"key":"customer/1","value":"ann","codec":"msgpack"}\r\n`, { 'customer/1': 'ann' }],
    [
      '{"key":"a","value":{"due":{"$date":"2027-01-31T12:00:00Z"}}}\n',
      { a: { due: new Date(Date.UTC(2027, 0, 31, 12)) } },
    ],
    ['{"key":"a","value":{"$object":{"$ref":"#"}},"expiresAt":null}', { a: { $ref: '#' } }],
  ])('stores %j', async (text, expected) => {
    expect(await stored(['import'], text)).toEqual(expected)
  })

  it.each([
    ['key,value\na,1\n', /line 1: this is not JSON.*Convert CSV/],
    ['"key","value"\na,1\n', /line 1: expected an object.*Convert CSV/],
    ['[{"key":"a","value":1},\n', /line 2: the input ends before the \]/],
    ['{"key":"a","value":1\n{"key":"b","value":2}\n', /line 1: this is not JSON: .* on line 2/],
    ['{"key":"a","value":1,}', /line 1: this is not JSON/],
  ])('refuses %j', async (text, message) => {
    await expect(stored(['import'], text)).rejects.toThrow(message)
  })

  it('says how to store a name that begins with $, and that works', async () => {
    const text = '{"key":"a","value":{"$schema":"https://example.org/settings.json","theme":"dark"}}\n'
    await expect(stored(['import'], text)).rejects.toThrow('as in {"$object": {"$schema": …}}. With --codec json')
    expect(await stored(['import', '--codec', 'json'], text)).toEqual({ a: JSON.parse(text).value })
  })

  it.each([4102444800, 0, -1, 3600, 4102444800e6])(
    'refuses the deadline %d, and keeps the earlier value',
    async (at) => {
      await cli.cluster.put('login/2', 'bob')
      const text = `{"key":"login/2","value":"ann","expiresAt":${at}}\n`
      await expect(stored(['import'], text)).rejects.toThrow(`line 1: "expiresAt" is ${at}: expected milliseconds`)
      expect(await cli.cluster.get('login/2')).toBe('bob')
    },
  )

  it('reports the rows that had expired', async () => {
    const rows = [1.7e12, 4102444800e3].map((expiresAt, key) => ({ key: `${key}`, value: 1, expiresAt }))
    const { err, json } = await cli.run(['import', '--json'], JSON.stringify(rows))
    expect(json).toMatchObject([{ rows: 2, expired: 1 }])
    expect(err).toContain('1 rows had already expired')
  })
})

describe('JSON', () => {
  it.each(['json', 'msgpack'])(
    'with a mark is stored, and with a trailing comma refused, by codec %s',
    async (codec) => {
      const argv = ['put', 'a', '-', '--codec', codec]
      expect(await stored(argv, `${MARK}{"theme":"dark"}\r\n`)).toEqual({ a: { theme: 'dark' } })
      await expect(stored(argv, '{"city":"Oslo",}')).rejects.toThrow(/the value is not JSON.*position 15/)
    },
  )

  it.each([
    '2027-01-31T12:00:00Z',
    '2027-01-31T12:00:00+00:00',
    '2027-01-31T13:00:00.25+01:00',
    '2027-01-31 07:00:00.250000-05:00',
    '+012027-01-31T12:00:00.000Z',
  ])('has the date %s', (text) => {
    const expected = new Date(Temporal.Instant.from(text).epochMilliseconds)
    expect(parseValue('the body', `{"$date":"${text}"}`)).toEqual(expected)
  })

  it.each([
    '2027-01-31T12:00:00',
    '2027-01-31',
    '2027-02-30T12:00:00Z',
    '2027-01-31T12:00:00+25:00',
    '2027-01-31T12:00:00.123456Z',
  ])('does not guess or round the date %s', (text) => {
    expect(() => parseValue('the body', `{"$date":"${text}"}`)).toThrow('with its offset and at most milliseconds')
  })

  it.each<[string, string[], string]>([
    ['a key', ['get', nested(20_000)], ''],
    ['a value', ['put', 'a', '-', '--codec', 'msgpack'], nested(20_000)],
    ['a value of codec json', ['put', 'a', '-', '--codec', 'json'], nested(20_000)],
    ['an argument', ['invoke', 'resize', nested(20_000)], ''],
    ['a row', ['import'], `{"key":"a","value":${nested(20_000)}}`],
  ])('with 20,000 levels is refused as %s', async (_, argv, input) => {
    await expect(stored(argv, input)).rejects.toThrow(/^exit code 2: .*nested over 500 deep/)
  })

  it('is refused before it is built, if it has more items than a value has bytes', async () => {
    await expect(stored(['put', 'a', '-', '--codec', 'msgpack'], `[${'0,'.repeat(2 ** 20)}0]`)).rejects.toThrow(
      'has over 1048576 values and names',
    )
  })

  it('is parsed as by JSON.parse', async () => {
    const values = fc.jsonValue().filter((value) => !/\d{16}|e\+(1[5-9]|20)\b/.test(JSON.stringify(value)))
    await fc.assert(
      fc.property(values, fc.nat(2), (value, indent) => {
        const text = JSON.stringify(value, null, indent)
        expect(parseJson(text)).toEqual(JSON.parse(text))
      }),
      times(300, 1),
    )
  })

  it.each(['{"a":1,"a":2}', '[{"b":{"a":[],"c":"\\\\","\\u0061":{}}},{}]'])('%s has a name twice', (text) => {
    expect(() => parseJson(text)).toThrow('"a" occurs twice')
  })

  it.each(['{"a":{"a":1},"b":[{"a":2},{"a":3}]}', '{"a":"\\",\\"a\\":"}', '{"a":1,"a": 1}'])(
    '%s loses nothing',
    (text) => {
      expect(parseJson(text)).toEqual(JSON.parse(text))
    },
  )
})

describe('the configuration', () => {
  it.each([
    ['data-dir', '~/node-data'],
    ['data-dir', '$HOME/node-data'],
    ['certs', '~/certs'],
  ])('refuses %s: %s, and says what that path has meant', async (name, path) => {
    await expect(settingsIn(`${name}: ${path}\n`)).rejects.toThrow(` in ${resolve(path)}`)
  })

  it('takes a folder that is really named ~', async () => {
    expect(await settingsIn('data-dir: ./~/node-data\n')).toEqual({ 'data-dir': './~/node-data' })
  })
})

describe('an export is not deployed', () => {
  const row = '{"key":"customer/1","value":"ann","codec":"msgpack"}'
  it.each([`${MARK}${row}\r\n`, utf16(`${row}\r\n`), row, `\n${row} \n`, JSON.stringify([JSON.parse(row)], null, 2)])(
    'however it was saved (%#)',
    (content) => {
      expect(new Exclusions(folder, new Set()).of(save(content, 'data.json'))?.reason).toMatch('looks like an export')
    },
  )

  it('but other JSON with a mark is', () => {
    expect(new Exclusions(folder, new Set()).of(save(`${MARK}{"key":"C major"}\r\n`, 'data.json'))).toBeNull()
  })
})
